/* Connects replicas written in C to consensus-bench, with version 1 of its frames.
 * Include this file in one source file. docs/reference/frames.md of consensus-bench explains every input and effect. */
#ifndef CONSENSUS_BENCH_REPLICA_H
#define CONSENSUS_BENCH_REPLICA_H

#include <errno.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The inputs of a replica. */
enum cb_tag {
    CB_RECORD = 5,    /* data: a record of the log, before CB_START */
    CB_START = 6,     /* the replica starts or restarts */
    CB_MESSAGE = 7,   /* a: sender, b: type, data: the message */
    CB_TIMER = 8,     /* a: the timer that expired */
    CB_REQUEST = 9,   /* a: command id, b: 1 on the last command of a batch, data: the command */
    CB_READ = 10,     /* as CB_REQUEST, for a read that needs no log entry */
    CB_LINK = 11,     /* a: peer, b: 1 if the link is up */
    CB_SYNCED = 12,   /* a: the token up to which records are durable */
    CB_SNAPSHOT = 13, /* data: the application's state, after cb_want_snapshot; a: 1 if the log before it has to go */
    CB_TRANSFER = 14  /* a: the replica that is to lead */
};

/* One event. Its data is not aligned, and is valid until the end of the round. */
struct cb_input {
    enum cb_tag tag;
    uint64_t a, b;
    const uint8_t *data;
    size_t size;
};

/* Selects the count under which a message appears. */
enum cb_kind { CB_PROTOCOL, CB_HEARTBEAT, CB_STATE_TRANSFER, CB_CONTROL };

/* One type of message. Its position in the list is its number. */
struct cb_message_type {
    const char *name;
    enum cb_kind kind;
};

#define CB_NO_LEADER UINT64_MAX

/* The configuration of one replica. */
struct cb_host {
    uint64_t id, replicas, seed, now_ns;
    bool durable; /* false: records are dropped, so they need not be encoded */
    bool traced;  /* true: a finding is being explained, so cb_describe and cb_log have an effect */
    /* The rest belongs to this file. */
    char *settings;
    void *replica;
    uint64_t token, synced;
};

/* A deterministic state machine. Each round calls `step` for every input, and then `flush`. */
struct cb_adapter {
    const struct cb_message_type *types;
    size_t type_count;
    void *(*boot)(struct cb_host *host); /* at every start and restart */
    void (*step)(void *replica, const struct cb_input *input);
    void (*flush)(void *replica);
    void (*drop)(void *replica); /* frees a replica that crashed; it must cause no effects */
};

/* A growing list of bytes. */
struct cb_bytes {
    uint8_t *data;
    size_t size, capacity;
};

/* Like realloc, but it never returns NULL. */
static inline void *cb_resize(void *memory, size_t size) {
    void *resized = realloc(memory, size ? size : 1);
    if (!resized) {
        fputs("out of memory\n", stderr);
        exit(1);
    }
    return resized;
}

static inline void cb_reserve(struct cb_bytes *bytes, size_t more) {
    if (!bytes->data || bytes->size + more > bytes->capacity) {
        bytes->capacity = 2 * (bytes->size + more);
        bytes->data = (uint8_t *)cb_resize(bytes->data, bytes->capacity);
    }
}

static inline void cb_append(struct cb_bytes *bytes, const void *data, size_t size) {
    cb_reserve(bytes, size);
    if (size > 0) memcpy(bytes->data + bytes->size, data, size);
    bytes->size += size;
}

/* Appends a little-endian number of `width` bytes. */
static inline void cb_append_number(struct cb_bytes *bytes, uint64_t number, size_t width) {
    cb_reserve(bytes, width);
    for (size_t i = 0; i < width; i++) bytes->data[bytes->size++] = (uint8_t)(number >> 8 * i);
}

/* Reads a little-endian number of `width` bytes, and moves the cursor behind it. */
static inline uint64_t cb_take_number(const uint8_t **cursor, size_t width) {
    uint64_t number = 0;
    for (size_t i = 0; i < width; i++) number |= (uint64_t)(*cursor)[i] << 8 * i;
    *cursor += width;
    return number;
}

/* The value of a tunable, of `heartbeat_ms` or of `election_min_ms`. */
static inline double cb_setting(const struct cb_host *host, const char *name) {
    size_t length = strlen(name);
    for (const char *line = host->settings; *line; line = strchr(line, '\n') + 1) {
        if (strncmp(line, name, length) == 0 && line[length] == '=') return strtod(line + length + 1, NULL);
    }
    fprintf(stderr, "the manifest has no tunable `%s`\n", name);
    exit(1);
}

static struct cb_bytes cb_answers;

static inline void cb_put(uint8_t tag, uint64_t a, uint64_t b, const void *data, size_t size) {
    cb_append_number(&cb_answers, tag, 1);
    cb_append_number(&cb_answers, a, 8);
    cb_append_number(&cb_answers, b, 8);
    cb_append_number(&cb_answers, size, 4);
    cb_append(&cb_answers, data, size);
}

/* Effects of the replica whose round it is. */

/* Sends a message once the sync with this token is complete; with token 0, now. */
static inline void cb_send(uint64_t token, uint64_t to, uint64_t type, const void *data, size_t size) {
    cb_put(65, to | type << 32, token, data, size);
}
/* Appends a record to the log. */
static inline void cb_persist(const void *record, size_t size) { cb_put(66, 0, 0, record, size); }
/* Replaces the log by the records that are persisted in the rest of this round. */
static inline void cb_checkpoint(void) { cb_put(67, 0, 0, NULL, 0); }
/* Makes the log durable, and returns the token that CB_SYNCED will carry. */
static inline uint64_t cb_sync(struct cb_host *host) {
    cb_put(68, ++host->token, 0, NULL, 0);
    return host->token;
}
static inline void cb_set_timer(uint64_t timer, uint64_t after_ns) { cb_put(69, timer, after_ns, NULL, 0); }
static inline void cb_cancel_timer(uint64_t timer) { cb_put(70, timer, 0, NULL, 0); }
/* Applies a committed command. */
static inline void cb_deliver(uint64_t slot, const void *command, size_t size) { cb_put(71, slot, 0, command, size); }
/* Refuses a request or a read, and names the leader or CB_NO_LEADER. */
static inline void cb_reject(uint64_t command, uint64_t leader) { cb_put(72, command, leader + 1, NULL, 0); }
/* Reports a new term or a new leader. */
static inline void cb_view(uint64_t view, uint64_t leader) { cb_put(73, view, leader + 1, NULL, 0); }
/* Counts one proposal of this many commands. */
static inline void cb_proposed(uint64_t commands) { cb_put(74, commands, 0, NULL, 0); }
/* Makes the next round begin with CB_SNAPSHOT. */
static inline void cb_want_snapshot(void) { cb_put(75, 0, 0, NULL, 0); }
/* Replaces the application's state by a snapshot. */
static inline void cb_restore(const void *snapshot, size_t size) { cb_put(76, 0, 0, snapshot, size); }
/* Answers a read from all that has been delivered. */
static inline void cb_answer_read(uint64_t command) { cb_put(77, command, 0, NULL, 0); }
/* Says in one line what the next message that is sent holds. */
static inline void cb_describe(const struct cb_host *host, const char *text) {
    if (host->traced) cb_put(78, 0, 0, text, strlen(text));
}
/* Adds a line to the trace of a finding. */
static inline void cb_log(const struct cb_host *host, const char *line) {
    if (host->traced) cb_put(79, 0, 0, line, strlen(line));
}

static inline void cb_boot(const struct cb_adapter *adapter, struct cb_host *host, const struct cb_input *input) {
    struct cb_bytes settings = {0};
    cb_append(&settings, input->data, input->size);
    cb_append(&settings, "", 1);
    host->id = input->a;
    host->replicas = input->b;
    host->settings = (char *)settings.data;
    host->seed = (uint64_t)cb_setting(host, "seed");
    host->durable = cb_setting(host, "durable") == 1;
    host->traced = strstr(host->settings, "\ntraced=1\n") != NULL;
    host->replica = adapter->boot(host);
}

static inline void cb_end_round(const struct cb_adapter *adapter, struct cb_host *host) {
    adapter->flush(host->replica);
    /* Without a disk, every sync is complete at once. */
    while (!host->durable && host->synced < host->token) {
        host->synced = host->token;
        const struct cb_input synced = {CB_SYNCED, host->synced, 0, NULL, 0};
        adapter->step(host->replica, &synced);
        adapter->flush(host->replica);
    }
}

/* Appends the items of the answer to a frame. */
static inline void cb_answer(const struct cb_adapter *adapter, const uint8_t *cursor, const uint8_t *end) {
    enum { HELLO = 1, DROP, ROUND, BOOT };
    static struct cb_host **hosts;
    static size_t host_count;
    struct cb_host *host = NULL;
    while (cursor < end) {
        uint64_t tag = cb_take_number(&cursor, 1), a = cb_take_number(&cursor, 8), b = cb_take_number(&cursor, 8);
        size_t size = cb_take_number(&cursor, 4);
        const struct cb_input input = {(enum cb_tag)tag, a, b, cursor, size};
        cursor += size;
        if (tag == HELLO) {
            for (const struct cb_message_type *type = adapter->types; type < adapter->types + adapter->type_count; type++) {
                cb_put(64, type->kind, 0, type->name, strlen(type->name));
            }
        } else if (tag == DROP) {
            adapter->drop(hosts[a]->replica);
            free(hosts[a]->settings);
            memset(hosts[a], 0, sizeof *host);
        } else if (tag == ROUND) {
            for (; host_count <= a; host_count++) {
                hosts = (struct cb_host **)cb_resize(hosts, (host_count + 1) * sizeof *hosts);
                hosts[host_count] = (struct cb_host *)memset(cb_resize(NULL, sizeof *host), 0, sizeof *host);
            }
            host = hosts[a];
            host->now_ns = b;
        } else if (host && tag == BOOT) {
            cb_boot(adapter, host, &input);
        } else if (host) {
            adapter->step(host->replica, &input);
        }
    }
    if (host) cb_end_round(adapter, host);
}

/* Prints the cause of a failed system call, and returns the exit code. */
static inline int cb_fail(const char *what) {
    perror(what);
    return 1;
}

/* Answers frames until standard input closes, and returns the exit code. */
static inline int cb_serve(const struct cb_adapter *adapter) {
    static struct cb_bytes in;
    int output = dup(STDOUT_FILENO);
    if (output < 0 || dup2(STDERR_FILENO, STDOUT_FILENO) < 0) return cb_fail("redirecting standard output");
    /* What is printed before an abort must not stay in a buffer. */
    setvbuf(stdout, NULL, _IOLBF, 0);
    for (;;) {
        cb_reserve(&in, 1 << 16);
        ssize_t count = read(STDIN_FILENO, in.data + in.size, in.capacity - in.size);
        if (count < 0 && errno == EINTR) continue;
        if (count <= 0) return count < 0 ? cb_fail("reading a frame") : 0;
        in.size += (size_t)count;
        /* During a replay several frames arrive at once, and their answers share a write. */
        size_t done = 0;
        while (in.size - done >= 8) {
            if (memcmp(in.data + done, "CBF1", 4) != 0) {
                fputs("the harness uses another version of the frames\n", stderr);
                return 1;
            }
            const uint8_t *items = in.data + done + 4;
            size_t size = cb_take_number(&items, 4), start = cb_answers.size;
            if (in.size - done - 8 < size) break;
            cb_append(&cb_answers, "CBF1\0\0\0", 8);
            cb_answer(adapter, items, items + size);
            size_t length = cb_answers.size - start - 8;
            for (size_t i = 0; i < 4; i++) cb_answers.data[start + 4 + i] = (uint8_t)(length >> 8 * i);
            done += 8 + size;
        }
        in.size -= done;
        if (done > 0) memmove(in.data, in.data + done, in.size);
        for (size_t written = 0; written < cb_answers.size; written += (size_t)count) {
            count = write(output, cb_answers.data + written, cb_answers.size - written);
            if (count < 0 && errno != EINTR) return cb_fail("writing an answer");
            if (count < 0) count = 0;
        }
        cb_answers.size = 0;
    }
}

#endif
