//! Serializes histograms in JSON, as Base64 text of HdrHistogram's compressed encoding.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hdrhistogram::Histogram;
use hdrhistogram::serialization::{Deserializer as Decoder, Serializer as _, V2DeflateSerializer};
use serde::de::Error as _;
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::PackedHistogram;
use crate::ledger::Tally;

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

impl Serialize for Tally<PackedHistogram> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.counts, &self.response).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Tally<PackedHistogram> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let (counts, response) = Deserialize::deserialize(deserializer)?;
        Ok(Tally { counts, response })
    }
}
