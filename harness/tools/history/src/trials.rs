//! Stores the tuner's trials and their conditions, so that a later tuning can start from earlier results.

use std::collections::BTreeSet;
use std::time::Duration;

use consensus_bench_data::results::{Goal, Sample, SettingValues};
use rusqlite::types::Type;
use rusqlite::{Row, named_params};
use serde::Serialize;

use super::{Filter, History, HistoryError, now_unix_ms, time_after};

/// The time for which a later tuning may use a trial: about as long as a machine's baseline is likely to stay valid.
pub(crate) const TRIAL_RETENTION: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// The conditions of a trial. Only trials with the same conditions are comparable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrialConditions {
    /// The protocol's name.
    pub protocol: String,
    /// The scenario's name.
    pub scenario: String,
    /// A digest of everything that must match for numbers to be comparable: the scenario without its name, the load,
    /// the build of the program, and in virtual time the costs and links.
    pub digest: String,
    /// Whether the clock was virtual.
    pub is_virtual: bool,
    /// The fingerprint of the machine. Trials in virtual time are valid on every machine.
    pub fingerprint: String,
}

/// A stored trial.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct TrialEntry {
    /// The protocol's name.
    pub protocol: String,
    /// The scenario's name.
    pub scenario: String,
    /// Digest of the conditions.
    pub digest: String,
    /// The goal of the tuning. The measurement is valid for every goal with the same load.
    pub goal: Goal,
    /// The settings that were tried, on top of those that the run had already set.
    pub settings: SettingValues,
    /// Whether the clock was virtual.
    pub is_virtual: bool,
    /// The measurement, or `None` if the trial failed.
    pub sample: Option<Sample>,
    /// The reason why the trial failed.
    pub failure: Option<String>,
    /// Fingerprint of the machine.
    pub fingerprint: String,
    /// The time of recording, in milliseconds since 1970.
    pub recorded_unix_ms: i64,
}

impl History {
    /// Records a trial.
    pub fn record_trial(
        &mut self,
        conditions: &TrialConditions,
        goal: Goal,
        settings: &SettingValues,
        found: Result<&Sample, &str>,
    ) -> Result<(), HistoryError> {
        let now = now_unix_ms();
        let settings = serde_json::to_string(settings).map_err(HistoryError::Json)?;
        let sample = found.ok().map(serde_json::to_string).transpose().map_err(HistoryError::Json)?;
        self.write(|transaction| {
            transaction.execute(
                "INSERT INTO trials (protocol, scenario, digest, goal, settings, virtual, sample, failure,
                     fingerprint, recorded_unix_ms, expires_unix_ms)
                 VALUES (:protocol, :scenario, :digest, :goal, :settings, :virtual, :sample, :failure,
                     :fingerprint, :recorded, :expires)",
                named_params! {
                    ":protocol": conditions.protocol,
                    ":scenario": conditions.scenario,
                    ":digest": conditions.digest,
                    ":goal": goal.name(),
                    ":settings": settings,
                    ":virtual": conditions.is_virtual,
                    ":sample": sample,
                    ":failure": found.err(),
                    ":fingerprint": conditions.fingerprint,
                    ":recorded": now,
                    ":expires": time_after(now, TRIAL_RETENTION),
                },
            )
        })?;
        Ok(())
    }

    /// Returns the newest measurement of each combination of settings under these conditions. Real-time trials must
    /// come from this machine, and no trial may be older than `TRIAL_RETENTION`. Failed trials are ignored, because
    /// the machine may have caused the failure.
    pub fn known_trials(
        &self,
        conditions: &TrialConditions,
    ) -> Result<Vec<(SettingValues, Sample)>, HistoryError> {
        let sql = format!(
            "SELECT {TRIAL_COLUMNS} FROM trials WHERE sample IS NOT NULL AND protocol = :protocol AND digest = :digest
                 AND virtual = :virtual AND (virtual = 1 OR fingerprint = :fingerprint) AND expires_unix_ms > :now
             ORDER BY recorded_unix_ms DESC, id DESC"
        );
        let parameters = named_params! {
            ":protocol": conditions.protocol,
            ":digest": conditions.digest,
            ":virtual": conditions.is_virtual,
            ":fingerprint": conditions.fingerprint,
            ":now": now_unix_ms(),
        };
        let read = || -> rusqlite::Result<Vec<TrialEntry>> {
            self.connection.prepare(&sql)?.query_map(parameters, read_trial)?.collect()
        };
        let mut known: Vec<(SettingValues, Sample)> = Vec::new();
        let mut seen = BTreeSet::new();
        for entry in read().map_err(|source| self.sqlite_error(source))? {
            let Some(sample) = entry.sample else { continue };
            if seen.insert(serde_json::to_string(&entry.settings)?) {
                known.push((entry.settings, sample));
            }
        }
        Ok(known)
    }

    /// Returns the matching trials, newest first. Trials have no namespace, so a filter with one matches nothing.
    pub(crate) fn trials(&self, filter: &Filter) -> Result<Vec<TrialEntry>, HistoryError> {
        let sql = format!(
            "SELECT {TRIAL_COLUMNS} FROM trials WHERE :namespace IS NULL
                 AND (:protocol IS NULL OR protocol = :protocol)
                 AND (:scenario IS NULL OR scenario = :scenario)
                 AND (:since IS NULL OR recorded_unix_ms >= :since)
             ORDER BY recorded_unix_ms DESC, id DESC LIMIT :limit"
        );
        self.select(&sql, filter, &[], read_trial)
    }
}

const TRIAL_COLUMNS: &str = "protocol, scenario, digest, goal, settings, virtual, sample, failure, fingerprint, \
    recorded_unix_ms";

fn read_trial(row: &Row<'_>) -> rusqlite::Result<TrialEntry> {
    let unreadable = |column: usize, error: serde_json::Error| {
        rusqlite::Error::FromSqlConversionFailure(column, Type::Text, Box::new(error))
    };
    let sample: Option<String> = row.get(6)?;
    let goal = match row.get::<_, String>(3)?.as_str() {
        "max-throughput" => Goal::MaxThroughput,
        "min-cost" => Goal::MinCost,
        _ => Goal::MinP99,
    };
    Ok(TrialEntry {
        protocol: row.get(0)?,
        scenario: row.get(1)?,
        digest: row.get(2)?,
        goal,
        settings: serde_json::from_str(&row.get::<_, String>(4)?).map_err(|error| unreadable(4, error))?,
        is_virtual: row.get(5)?,
        sample: sample
            .map(|text| serde_json::from_str(&text))
            .transpose()
            .map_err(|error| unreadable(6, error))?,
        failure: row.get(7)?,
        fingerprint: row.get(8)?,
        recorded_unix_ms: row.get(9)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Prune;

    fn conditions() -> TrialConditions {
        TrialConditions {
            protocol: "raft-rs".into(),
            scenario: "high_load".into(),
            digest: "d".into(),
            is_virtual: false,
            fingerprint: "here".into(),
        }
    }

    fn sample(throughput_per_s: f64) -> Sample {
        Sample {
            throughput_per_s,
            response_ns_p50: 1.0,
            response_ns_p99: 2.0,
            cpu_ns_per_commit: None,
            success: 1.0,
            disturbed: vec!["someone".into()],
        }
    }

    fn set(value: f64) -> SettingValues {
        SettingValues::from([("linger_us".into(), value)])
    }

    #[test]
    fn known_trials_match_conditions_and_prefer_the_newest() {
        let folder = tempfile::tempdir().unwrap();
        let mut history = History::open(&folder.path().join("h.sqlite")).unwrap();
        let goal = Goal::MaxThroughput;
        for (value, throughput) in [(16.0, 5.0), (32.0, 6.0), (16.0, 7.0)] {
            history.record_trial(&conditions(), goal, &set(value), Ok(&sample(throughput))).unwrap();
        }
        history.record_trial(&conditions(), Goal::MinP99, &set(64.0), Err("it hangs")).unwrap();
        let known = history.known_trials(&conditions()).unwrap();
        // The failed trial is not returned, because its settings may work the next time.
        let expected = [(set(16.0), sample(7.0)), (set(32.0), sample(6.0))];
        assert_eq!(known, expected);
        for other in [
            TrialConditions { digest: "e".into(), ..conditions() },
            TrialConditions { fingerprint: "there".into(), ..conditions() },
            TrialConditions { is_virtual: true, ..conditions() },
            TrialConditions { protocol: "abd".into(), ..conditions() },
        ] {
            assert_eq!(history.known_trials(&other).unwrap(), []);
        }
        let listed = history.trials(&Filter { limit: Some(2), ..Filter::default() }).unwrap();
        assert_eq!((listed.len(), listed[0].goal), (2, Goal::MinP99));
        assert_eq!((listed[0].failure.as_deref(), listed[1].settings.clone()), (Some("it hangs"), set(16.0)));
    }

    #[test]
    fn an_old_trial_is_not_used_again_but_stays_until_it_is_pruned() {
        let folder = tempfile::tempdir().unwrap();
        let mut history = History::open(&folder.path().join("h.sqlite")).unwrap();
        let record = |history: &mut History| {
            history.record_trial(&conditions(), Goal::MinCost, &set(16.0), Ok(&sample(5.0))).unwrap();
        };
        let later = |age: Duration| time_after(now_unix_ms(), age);
        record(&mut history);
        history.connection.execute_batch("UPDATE trials SET expires_unix_ms = 0").unwrap();
        assert_eq!(history.known_trials(&conditions()).unwrap(), []);
        record(&mut history);
        assert_eq!(history.prune_at(Prune::Expired, i64::MAX).unwrap().trials, 0);
        let old = Prune::OlderThan(Duration::from_secs(60));
        assert_eq!(history.would_prune(old).unwrap().trials, 0);
        assert_eq!(history.prune_at(old, later(Duration::from_secs(61))).unwrap().trials, 2);
        assert_eq!(history.known_trials(&conditions()).unwrap(), []);
    }

    #[test]
    fn virtual_trials_are_valid_on_every_machine() {
        let folder = tempfile::tempdir().unwrap();
        let mut history = History::open(&folder.path().join("h.sqlite")).unwrap();
        let simulated = TrialConditions { is_virtual: true, ..conditions() };
        history.record_trial(&simulated, Goal::MinCost, &set(16.0), Ok(&sample(5.0))).unwrap();
        let elsewhere = TrialConditions { fingerprint: "there".into(), ..simulated };
        assert_eq!(history.known_trials(&elsewhere).unwrap().len(), 1);
    }
}
