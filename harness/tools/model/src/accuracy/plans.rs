//! The experiments of each site, and the reasons for the cells that they leave out.

mod closed_loops;
mod events;
mod exact;
mod lives;
mod phases;
mod rates;
mod resources;
mod tools;
mod workloads;

mod plan;

use super::parameters::Parameters;
use super::site::{Clock, Runner, Site, System};

pub(super) use plan::Plan;

/// Returns the plan of a site, or the reason why nothing runs there.
pub(super) fn plan(site: Site, parameters: &Parameters) -> Result<Plan, &'static str> {
    let mut plan = Plan::new(site, parameters);
    match (site.runner, site.system, site.clock) {
        (Runner::Import, System::Library, Clock::Virtual) => tools::import(&mut plan),
        (Runner::Import, ..) => {
            return Err("an import reads a file, which is the same for every system and clock");
        }
        (_, System::Server, Clock::Virtual) | (Runner::Path, System::Server, _) => {
            return Err("a server can't be simulated");
        }

        (Runner::Exact, _, Clock::Virtual) => exact::plan(&mut plan),
        (Runner::Exact, _, Clock::Real) => return Err("it runs only in virtual time"),
        (Runner::Path, _, Clock::Virtual) => workloads::counts(&mut plan),
        (Runner::Path, System::Program, Clock::Real) => {
            return Err("a replica program's workloads have only counts");
        }
        (Runner::Path, _, Clock::Real) => workloads::times(&mut plan),
        (Runner::Events, ..) => events::plan(&mut plan),
        (Runner::Intervals, System::Server, _) => {
            return Err("a server's settings can't change while it runs");
        }
        (Runner::Intervals, ..) => tools::intervals(&mut plan),
        (_, _, Clock::Virtual) => return Err("its numbers are read from the real clock"),

        (Runner::Load, ..) => {
            phases::load(&mut plan);
            rates::stress(&mut plan);
        }
        (Runner::Latency, ..) => phases::latency(&mut plan),
        (Runner::Resources, ..) => resources::plan(&mut plan),
        (Runner::Throughput, ..) => rates::search(&mut plan),
        (Runner::Scalability, ..) => closed_loops::scalability(&mut plan),
        (Runner::FixedWork, ..) => closed_loops::fixed_work(&mut plan),
        (Runner::Groups, System::Library, _) => closed_loops::groups(&mut plan),
        (Runner::Groups, ..) => return Err("only a library runs in groups"),
        (Runner::LongLife, ..) => lives::plan(&mut plan),
        (Runner::Blocks, ..) => tools::blocks(&mut plan),
    }

    for experiment in &mut plan.experiments {
        experiment.answers.retain(|answer| site.system.has(answer.key.quantity()));
    }
    Ok(plan)
}
