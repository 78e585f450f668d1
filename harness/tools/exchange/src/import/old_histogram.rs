//! Decodes the format that HdrHistogram used before version 2.1.7, with one word for each count. YCSB still writes it,
//! but the Rust library supports only the later format.

use std::io::Read;

use flate2::read::ZlibDecoder;
use hdrhistogram::Histogram;

const COMPRESSED_COOKIE: u32 = 0x1c84_9302;
const ENCODING_COOKIE: u32 = 0x1c84_9301;
/// The bits of the cookie that hold the word size in bytes.
const WORD_SIZE_MASK: u32 = 0xf0;
/// The size of the header: cookie, length, offset, digits, lowest and highest value, and a conversion ratio for
/// fractions.
const HEADER_BYTES: usize = 40;
/// The limit on the decompressed size. It guards against small inputs that expand to more than any real histogram.
const MAX_DECOMPRESSED_BYTES: u64 = 64 << 20;

/// Decodes `bytes` into an empty histogram. Returns `None` if they are damaged or in another encoding.
pub(super) fn decode(bytes: &[u8], mut histogram: Histogram<u64>) -> Option<Histogram<u64>> {
    if read_u32(bytes, 0)? & !WORD_SIZE_MASK != COMPRESSED_COOKIE {
        return None;
    }
    let mut plain = Vec::new();
    ZlibDecoder::new(bytes.get(8..)?).take(MAX_DECOMPRESSED_BYTES).read_to_end(&mut plain).ok()?;
    let cookie = read_u32(&plain, 0)?;
    let size = match (cookie & !WORD_SIZE_MASK, (cookie & WORD_SIZE_MASK) >> 4) {
        (ENCODING_COOKIE, size @ (2 | 4 | 8)) => size as usize,
        _ => return None,
    };
    let counts = plain.get(HEADER_BYTES..)?.get(..read_u32(&plain, 4)? as usize)?;
    let digits = read_u32(&plain, 12)?;
    let lowest = u64::from_be_bytes(plain.get(16..24)?.try_into().ok()?);
    if !(1..=5).contains(&digits) || lowest == 0 {
        return None;
    }
    for (index, count) in counts.chunks_exact(size).enumerate() {
        let count = count.iter().fold(0, |count: u64, byte| count << 8 | u64::from(*byte));
        if count > 0 {
            histogram.record_n(value_at(index as u64, digits, lowest.ilog2())?, count).ok()?;
        }
    }
    Some(histogram)
}

/// Returns the value that an index into the counts represents. Indexes are grouped in buckets, each twice as wide as
/// the previous one.
fn value_at(index: u64, digits: u32, unit: u32) -> Option<u64> {
    let half_bits = (2 * 10u64.pow(digits)).next_power_of_two().ilog2() - 1;
    let half = 1 << half_bits;
    let (bucket, within) = match (index >> half_bits).checked_sub(1) {
        Some(bucket) => (bucket as u32, (index & (half - 1)) + half),
        None => (0, index),
    };
    within.checked_shl(bucket + unit).filter(|value| value >> (bucket + unit) == within)
}

fn read_u32(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::Compression;
    use flate2::write::ZlibEncoder;

    use super::*;

    fn read(bytes: &[u8]) -> Option<Histogram<u64>> {
        decode(bytes, Histogram::new(3).unwrap())
    }

    /// Encodes a histogram with these two-byte counts and three significant digits.
    fn encoded(counts: &[u16]) -> Vec<u8> {
        let mut plain = Vec::new();
        for word in [ENCODING_COOKIE | 0x20, 2 * counts.len() as u32, 0, 3] {
            plain.extend(word.to_be_bytes());
        }
        for long in [1u64, 1_000_000, 1f64.to_bits()] {
            plain.extend(long.to_be_bytes());
        }
        counts.iter().for_each(|count| plain.extend(count.to_be_bytes()));
        let mut encoder = ZlibEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(&plain).unwrap();
        let packed = encoder.finish().unwrap();
        [&(COMPRESSED_COOKIE | 0x10).to_be_bytes()[..], &(packed.len() as u32).to_be_bytes(), &packed]
            .concat()
    }

    #[test]
    fn count_indexes_map_to_values() {
        let mut counts = vec![0; 3_200];
        counts[7] = 5;
        counts[2_047] = 1;
        counts[2_049] = 2;
        counts[3_072] = 1;
        let histogram = read(&encoded(&counts)).unwrap();
        let values: Vec<(u64, u64)> =
            histogram.iter_recorded().map(|one| (one.value_iterated_to(), one.count_at_value())).collect();
        // Two values share an index from 2,048 upwards, and four from 4,096.
        assert_eq!(values, [(7, 5), (2_047, 1), (2_051, 2), (4_099, 1)]);
    }

    #[test]
    fn truncated_input_never_gives_wrong_counts() {
        let whole = encoded(&[1, 2, 3]);
        assert!(read(&whole).is_some());
        for length in 0..whole.len() {
            assert!(read(&whole[..length]).is_none_or(|histogram| histogram.len() == 6), "{length}");
        }
    }
}
