/* A primary numbers commands, sends them to its backups, and delivers a command once all backups have it.
 * This example tolerates no fault. Replace it by calls to your library. */
#include "replica.h"

enum { PRIMARY = 0 };
enum { ACCEPT, ACCEPTED };

struct proposal {
    struct cb_bytes message; /* the slot in 8 bytes, then the command; freed at the delivery */
    uint64_t copies;
};

struct backup {
    struct cb_host *host;
    struct proposal *proposals; /* by slot */
    uint64_t capacity, proposed, delivered;
};

static void *boot(struct cb_host *host) {
    struct backup *r = cb_resize(NULL, sizeof *r);
    *r = (struct backup){.host = host};
    return r;
}

static void propose(struct backup *r, const struct cb_input *request) {
    if (r->proposed == r->capacity) {
        r->capacity = 2 * r->capacity + 1;
        r->proposals = cb_resize(r->proposals, r->capacity * sizeof *r->proposals);
    }
    struct cb_bytes message = {0};
    cb_append_number(&message, r->proposed, 8);
    cb_append(&message, request->data, request->size);
    for (uint64_t peer = 1; peer < r->host->replicas; peer++) {
        cb_send(0, peer, ACCEPT, message.data, message.size);
    }
    cb_proposed(1);
    r->proposals[r->proposed++] = (struct proposal){message, 1};
}

static void step(void *replica, const struct cb_input *in) {
    struct backup *r = replica;
    const uint8_t *cursor = in->data;
    if (in->tag == CB_START) {
        cb_view(0, PRIMARY);
    } else if (in->tag == CB_REQUEST && r->host->id != PRIMARY) {
        cb_reject(in->a, PRIMARY);
    } else if (in->tag == CB_REQUEST) {
        propose(r, in);
    } else if (in->tag == CB_MESSAGE && in->b == ACCEPT) {
        uint64_t slot = cb_take_number(&cursor, 8);
        cb_deliver(slot, cursor, in->size - 8);
        cb_send(0, PRIMARY, ACCEPTED, in->data, 8);
    } else if (in->tag == CB_MESSAGE && in->b == ACCEPTED) {
        r->proposals[cb_take_number(&cursor, 8)].copies++;
    }
}

static void flush(void *replica) {
    struct backup *r = replica;
    for (; r->delivered < r->proposed && r->proposals[r->delivered].copies == r->host->replicas; r->delivered++) {
        struct cb_bytes message = r->proposals[r->delivered].message;
        cb_deliver(r->delivered, message.data + 8, message.size - 8);
        free(message.data);
    }
}

static void drop(void *replica) {
    struct backup *r = replica;
    for (uint64_t slot = r->delivered; slot < r->proposed; slot++) free(r->proposals[slot].message.data);
    free(r->proposals);
    free(r);
}

int main(void) {
    static const struct cb_message_type types[] = {{"Accept", CB_PROTOCOL}, {"Accepted", CB_PROTOCOL}};
    static const struct cb_adapter adapter = {types, 2, boot, step, flush, drop};
    return cb_serve(&adapter);
}
