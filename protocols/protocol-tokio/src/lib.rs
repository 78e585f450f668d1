//! A host for libraries that spawn their own tasks on tokio. It turns such a library into a
//! [`Replica`](protocol_core::Replica), which runs in real and in virtual time.
//!
//! An adapter has two halves:
//!
//! - It implements [`Library`], through which the host passes messages and commands to the library.
//! - It implements the library's transport, storage and state machine with a [`Port`].
//!
//! The library calls `tokio::spawn`, `tokio::time` and `select!` as usual, and needs no patch and no compiler flag.
//! This crate's README lists the behaviour that the host controls in virtual time, and the operations that it refuses.
//!
//! # A complete adapter
//!
//! The replicas elect a primary, which copies its log to the others and delivers an entry once a majority has saved it. A
//! replica that has crashed recovers from its records.
//!
//! ```
#![doc = include_str!("../example.rs")]
//!
//! let spec = SimulationSpec::uniform(3, std::time::Duration::from_millis(10), 1);
//! let mut simulation = PrimaryBackup.simulate(&spec)?;
//! simulation.submit(Time(0), Command::new(CommandId(0), b"hello"), Time(5_000_000_000));
//! assert!(simulation.run_until_answer(Time(5_000_000_000)));
//! assert!(simulation.take_answers()[0].outcome.is_ok());
//! # Ok::<(), LaunchError>(())
//! ```

mod host;
mod packet;
mod port;
#[cfg_attr(
    not(all(
        target_os = "linux",
        target_env = "gnu",
        not(target_feature = "crt-static"),
        any(target_arch = "x86_64", target_arch = "aarch64")
    )),
    path = "not_simulated.rs"
)]
mod simulated;

pub use host::replicas;
pub use port::{Library, Port, Reply};
pub use simulated::is_virtual_time;
