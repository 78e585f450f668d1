//! Parses the requests of Redis clients: commands that are arrays of strings.

use protocol_live::{Heard, Listener, Unknown};

/// The maximum size of a command. A longer one is not Redis traffic, or is too large to buffer.
const MAX_COMMAND_BYTES: usize = 64 << 20;
/// The commands that read, and below those that write. Their first key is the first word after the name.
const READ_COMMANDS: &str = "GET MGET EXISTS STRLEN GETRANGE SUBSTR GETBIT BITCOUNT BITPOS BITFIELD_RO TTL PTTL EXPIRETIME PEXPIRETIME \
                     TYPE DUMP LCS SORT_RO HGET HMGET HGETALL HEXISTS HLEN HKEYS HVALS HSTRLEN HRANDFIELD HSCAN LRANGE LLEN \
                     LINDEX LPOS SMEMBERS SISMEMBER SMISMEMBER SCARD SRANDMEMBER SSCAN SINTER SUNION SDIFF ZRANGE ZREVRANGE \
                     ZRANGEBYSCORE ZREVRANGEBYSCORE ZRANGEBYLEX ZREVRANGEBYLEX ZSCORE ZMSCORE ZCARD ZCOUNT ZLEXCOUNT ZRANK \
                     ZREVRANK ZRANDMEMBER ZSCAN XRANGE XREVRANGE XLEN PFCOUNT GEOPOS GEODIST GEOHASH GEOSEARCH";
const WRITE_COMMANDS: &str = "SET SETEX PSETEX SETNX GETSET GETDEL GETEX MSET MSETNX APPEND SETRANGE SETBIT BITFIELD DEL UNLINK TOUCH \
                      INCR INCRBY INCRBYFLOAT DECR DECRBY EXPIRE PEXPIRE EXPIREAT PEXPIREAT PERSIST RENAME RENAMENX COPY \
                      RESTORE SORT HSET HMSET HSETNX HDEL HINCRBY HINCRBYFLOAT HEXPIRE LPUSH LPUSHX RPUSH RPUSHX LPOP RPOP \
                      LSET LREM LTRIM LINSERT LMOVE RPOPLPUSH BLPOP BRPOP BLMOVE BRPOPLPUSH SADD SREM SPOP SMOVE SINTERSTORE \
                      SUNIONSTORE SDIFFSTORE ZADD ZREM ZINCRBY ZPOPMIN ZPOPMAX BZPOPMIN BZPOPMAX ZREMRANGEBYSCORE \
                      ZREMRANGEBYRANK ZREMRANGEBYLEX ZRANGESTORE ZUNIONSTORE ZINTERSTORE ZDIFFSTORE XADD XDEL XTRIM XACK \
                      XCLAIM XAUTOCLAIM PFADD PFMERGE GEOADD";
/// The commands that run scripts. Their keys follow the number of keys.
const READ_SCRIPT_COMMANDS: &str = "EVAL_RO EVALSHA_RO FCALL_RO";
const SCRIPT_COMMANDS: &str = "EVAL EVALSHA FCALL";
/// The commands that are ignored, because they concern the client itself or only group other commands.
const IGNORED_COMMANDS: &str = "AUTH HELLO PING ECHO QUIT RESET SELECT CLIENT COMMAND INFO CONFIG MULTI EXEC DISCARD WATCH UNWATCH SUBSCRIBE \
                     PSUBSCRIBE SSUBSCRIBE UNSUBSCRIBE PUNSUBSCRIBE SUNSUBSCRIBE READONLY READWRITE ASKING CLUSTER WAIT WAITAOF \
                     SCRIPT FUNCTION ACL LATENCY SLOWLOG MEMORY ROLE TIME";

/// The parser for one connection.
#[derive(Default)]
pub(crate) struct RequestParser {
    buffer: Vec<u8>,
    unknown: Unknown,
}

impl Listener for RequestParser {
    fn hear(&mut self, bytes: &[u8], heard: &mut dyn FnMut(Heard)) {
        self.buffer.extend_from_slice(bytes);
        let mut from = 0;
        while let Some((words, length)) = parse_command(&self.buffer[from..]) {
            from += length;
            let Some(name) = words.first() else { continue };
            let name = String::from_utf8_lossy(name).to_uppercase();
            match parse_request(&name, &words[1..]) {
                Some(request) => heard(request),
                None if is_one_of(IGNORED_COMMANDS, &name) => {}
                None => self.unknown.note(&name),
            }
        }
        self.buffer.drain(..from);
        if self.buffer.len() > MAX_COMMAND_BYTES {
            self.buffer.clear();
        }
    }

    fn take_unknown(&mut self) -> Unknown {
        std::mem::take(&mut self.unknown)
    }
}

fn is_one_of(names: &str, name: &str) -> bool {
    names.split_ascii_whitespace().any(|one| one == name)
}

fn parse_request(name: &str, words: &[&[u8]]) -> Option<Heard> {
    let reads = is_one_of(READ_COMMANDS, name) || is_one_of(READ_SCRIPT_COMMANDS, name);
    let is_script = is_one_of(READ_SCRIPT_COMMANDS, name) || is_one_of(SCRIPT_COMMANDS, name);
    if !reads && !is_script && !is_one_of(WRITE_COMMANDS, name) {
        return None;
    }
    let (key, values) = words.get(if is_script { 2.. } else { 0.. })?.split_first()?;
    Some(Heard { reads, key: key.to_vec(), bytes: values.iter().map(|value| value.len()).sum() })
}

/// Returns the words and the length of the first command, or `None` if it is incomplete.
fn parse_command(bytes: &[u8]) -> Option<(Vec<&[u8]>, usize)> {
    if bytes.first().is_some_and(|first| *first != b'*') {
        // This is an inline command, as typed by a person.
        let end = bytes.iter().position(|byte| *byte == b'\n')?;
        let words = bytes[..end].split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
        return Some((words.collect(), end + 1));
    }
    let (count, mut at) = parse_number(bytes, 0, b'*')?;
    let mut words = Vec::new();
    for _ in 0..count {
        let (length, start) = parse_number(bytes, at, b'$')?;
        words.push(bytes.get(start..start.checked_add(length)?)?);
        at = start + length + 2;
    }
    (at <= bytes.len()).then_some((words, at))
}

/// Parses the number in a line that starts with the byte `begins`. Also returns the offset of the next line.
fn parse_number(bytes: &[u8], at: usize, begins: u8) -> Option<(usize, usize)> {
    let rest = bytes.get(at..)?.strip_prefix(&[begins])?;
    let end = rest.windows(2).position(|pair| pair == b"\r\n")?;
    let number = std::str::from_utf8(&rest[..end]).ok()?.parse().ok()?;
    Some((number, at + 1 + end + 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_parsed_across_chunk_boundaries() {
        let said = b"*1\r\n$4\r\nPING\r\n*3\r\n$3\r\nset\r\n$1\r\nk\r\n$5\r\nvalue\r\n*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";
        for piece in [1, 7, said.len()] {
            let mut commands = RequestParser::default();
            let mut all = Vec::new();
            said.chunks(piece).for_each(|piece| commands.hear(piece, &mut |heard| all.push(heard)));
            let heard = |reads, bytes| Heard { reads, key: b"k".to_vec(), bytes };
            assert_eq!(all, [heard(false, 5), heard(true, 0)], "in pieces of {piece}");
            assert!(commands.buffer.is_empty());
        }
    }
    #[test]
    fn script_keys_are_parsed_and_unknown_commands_are_counted() {
        let said = b"*5\r\n$7\r\nevalsha\r\n$2\r\nab\r\n$1\r\n1\r\n$1\r\nk\r\n$3\r\narg\r\nGET k\r\n\
                     *2\r\n$4\r\nKEYS\r\n$1\r\n*\r\n*3\r\n$5\r\nBLPOP\r\n$1\r\nk\r\n$1\r\n0\r\n";
        let mut commands = RequestParser::default();
        let mut all = Vec::new();
        commands.hear(said, &mut |heard| all.push(heard));
        let heard = |reads, bytes| Heard { reads, key: b"k".to_vec(), bytes };
        assert_eq!(all, [heard(false, 3), heard(true, 0), heard(false, 1)]);
        assert_eq!(commands.take_unknown().in_words(), "1 KEYS");
        assert_eq!(commands.take_unknown().count(), 0);
    }
}
