//! Serializes histograms in JSON, as Base64 text of HdrHistogram's compressed encoding.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer as Decoder, Serializer as _, V2DeflateSerializer};
use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::ledger::{Counts, Tally};

#[derive(Serialize, Deserialize)]
#[serde(transparent)]
struct EncodedHistogram(#[serde(with = "self")] Histogram<u64>);

/// Serializes a histogram.
pub fn serialize<S: Serializer>(histogram: &Histogram<u64>, serializer: S) -> Result<S::Ok, S::Error> {
    let mut bytes = Vec::new();
    let encoded = V2DeflateSerializer::new().serialize(histogram, &mut bytes);
    encoded.map_err(|error| S::Error::custom(error.to_string()))?;
    serializer.serialize_str(&STANDARD.encode(bytes))
}

/// Deserializes a histogram.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Histogram<u64>, D::Error> {
    let text = String::deserialize(deserializer)?;
    let bytes = STANDARD.decode(text).map_err(D::Error::custom)?;
    Decoder::new().deserialize(&mut bytes.as_slice()).map_err(|error| D::Error::custom(error.to_string()))
}

/// Serializes an array of histograms as a list.
pub(super) mod all {
    use super::{Deserialize, Deserializer, EncodedHistogram, Histogram, Serializer};
    use serde::de::Error as _;

    pub(in super::super) fn serialize<S: Serializer, const N: usize>(
        histograms: &[Histogram<u64>; N],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(histograms.iter().cloned().map(EncodedHistogram))
    }

    pub(in super::super) fn deserialize<'de, D: Deserializer<'de>, const N: usize>(
        deserializer: D,
    ) -> Result<[Histogram<u64>; N], D::Error> {
        let all: Vec<EncodedHistogram> = Vec::deserialize(deserializer)?;
        let all: Vec<Histogram<u64>> = all.into_iter().map(|EncodedHistogram(histogram)| histogram).collect();
        all.try_into().map_err(|_| D::Error::custom("unexpected number of histograms"))
    }
}

/// Serializes a histogram that may be absent.
pub(super) mod optional {
    use super::{Deserialize, Deserializer, EncodedHistogram, Histogram, Serialize, Serializer};

    pub(in super::super) fn serialize<S: Serializer>(
        histogram: &Option<Histogram<u64>>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        histogram.clone().map(EncodedHistogram).serialize(serializer)
    }

    pub(in super::super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Histogram<u64>>, D::Error> {
        Ok(Option::deserialize(deserializer)?.map(|EncodedHistogram(histogram)| histogram))
    }
}

impl Serialize for Tally<Histogram<u64>> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.counts, EncodedHistogram(self.response.clone())).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Tally<Histogram<u64>> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (counts, EncodedHistogram(response)): (Counts, _) = Deserialize::deserialize(deserializer)?;
        Ok(Tally { counts, response })
    }
}
