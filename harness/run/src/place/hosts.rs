//! Resolves the hosts that users name, and the commands that start a program on them.

use std::io;
use std::net::{IpAddr, ToSocketAddrs};
use std::process::Command;
use std::time::Duration;

use consensus_bench_process::child::output_of;
use protocol_live::HostSpec;

use super::Place;

/// The environment variable that lists the hosts, for places that need a list.
pub(crate) const HOSTS: &str = "CONSENSUS_BENCH_HOSTS";
/// The environment variable with this program's path on the hosts, if it differs from the local path.
const REMOTE_PROGRAM: &str = "CONSENSUS_BENCH_REMOTE_PROGRAM";
/// The time in which ssh, Slurm or Kubernetes must tell the name or the address of a host.
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the first host list that is set: the scenario's or the environment's.
fn selected_host_list(planned: Option<&str>) -> Option<String> {
    let list = planned.map(String::from).or_else(|| std::env::var(HOSTS).ok());
    list.filter(|list| !list.trim().is_empty())
}

pub(super) fn remote_program_path() -> String {
    let here = || std::env::current_exe().map(|path| path.to_string_lossy().into_owned()).unwrap_or_default();
    consensus_bench_process::caller::variable(REMOTE_PROGRAM).unwrap_or_else(here)
}

/// Returns the hosts of a place. `planned` is the scenario's host list.
pub(crate) fn resolve(place: Place, planned: Option<&str>) -> io::Result<Vec<HostSpec>> {
    let names = match (place, selected_host_list(planned)) {
        (Place::Processes, _) => return Ok(vec![HostSpec::here()]),
        (Place::Slurm, None) => slurm_nodes()?,
        (_, Some(list)) => parse_host_list(&list)?,
        (_, None) => return Err(io::Error::other("no hosts: name them with --hosts a,b,c")),
    };
    names.into_iter().map(|(name, address)| host_spec(place, name, address)).collect()
}

/// A host's name with its address, if one was given.
type NamedHost = (String, Option<IpAddr>);

fn parse_host_list(list: &str) -> io::Result<Vec<NamedHost>> {
    let wrong = |what: &str, why: &str| io::Error::other(format!("--hosts: `{what}` {why}"));
    let one = |text: &str| {
        let (name, address) =
            text.split_once('=').map_or((text, None), |(name, ip)| (name.trim(), Some(ip.trim())));
        // The name becomes an argument of a command.
        let is_plain = |letter: char| letter.is_alphanumeric() || "._-@:/[]".contains(letter);
        if name.is_empty() || name.starts_with('-') || !name.chars().all(is_plain) {
            return Err(wrong(text, "is not a host: write NAME, or NAME=ADDRESS"));
        }
        let address =
            address.map(|ip| ip.parse().map_err(|_| wrong(ip, "is not an IP address"))).transpose()?;
        Ok((name.to_string(), address))
    };
    list.split(',').map(str::trim).filter(|text| !text.is_empty()).map(one).collect()
}

/// Returns the nodes of this process's Slurm allocation.
fn slurm_nodes() -> io::Result<Vec<NamedHost>> {
    let Ok(nodes) = std::env::var("SLURM_JOB_NODELIST") else {
        let why = "no Slurm allocation: run the command inside one, as in `salloc --exclusive --nodes 3 cargo \
            consensus-bench run …`";
        return Err(io::Error::other(why));
    };
    let names = command_output("scontrol", &["show", "hostnames", &nodes])?;
    Ok(names.lines().map(|name| (name.trim().to_string(), None)).collect())
}

fn host_spec(place: Place, name: String, address: Option<IpAddr>) -> io::Result<HostSpec> {
    let address = address.map_or_else(|| resolve_address(place, &name), Ok);
    let address = address.map_err(|error| {
        io::Error::other(format!("{name}: its address is unknown ({error}); write {name}=ADDRESS"))
    })?;
    let reach: &[&str] = match place {
        Place::Processes => &[],
        Place::Ssh => &["ssh", "-T", "-o", "BatchMode=yes", "--", &name],
        Place::Slurm => &["srun", "--overlap", "--nodes=1", "--ntasks=1", "--nodelist", &name],
        Place::Kubernetes => &["kubectl", "exec", "-i", &name, "--"],
    };
    let reach = reach.iter().map(|word| word.to_string()).collect();
    Ok(HostSpec { name, address, reach, has_shell: place == Place::Ssh })
}

fn resolve_address(place: Place, name: &str) -> io::Result<IpAddr> {
    let asked = match place {
        Place::Processes => name.to_string(),
        // The name may be an alias from ssh's configuration.
        Place::Ssh => find_value("hostname ", &command_output("ssh", &["-G", "--", name])?),
        Place::Slurm => {
            let node = command_output("scontrol", &["show", "node", name])?;
            find_value("NodeAddr=", &node.replace(' ', "\n"))
        }
        Place::Kubernetes => {
            command_output("kubectl", &["get", "pod", name, "-o", "jsonpath={.status.podIP}"])?
        }
    };
    let mut found = (asked.trim(), 0).to_socket_addrs()?;
    found.next().map(|found| found.ip()).ok_or_else(|| io::Error::other("no address"))
}

fn find_value(key: &str, text: &str) -> String {
    text.lines().find_map(|line| line.trim().strip_prefix(key)).unwrap_or_default().into()
}

/// Runs a program and returns its output.
fn command_output(program: &str, arguments: &[&str]) -> io::Result<String> {
    let output = output_of(Command::new(program).args(arguments), QUERY_TIMEOUT);
    let output = output.map_err(|error| io::Error::new(error.kind(), format!("{program}: {error}")))?;
    if !output.status.success() {
        return Err(io::Error::other(format!("{program}: {}", output.summary())));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_lists_allow_spaces_and_addresses() {
        let names = parse_host_list(" a, b = 10.0.0.2 ,,me@c.example=::1").unwrap();
        let expected = [("a", None), ("b", Some("10.0.0.2")), ("me@c.example", Some("::1"))];
        let expected = expected.map(|(name, ip)| (name.to_string(), ip.map(|ip| ip.parse().unwrap())));
        assert_eq!(names, expected);
    }

    #[test]
    fn invalid_host_names_are_rejected() {
        for text in ["-oProxyCommand=x", "a;reboot", "a b", "$(x)", "a=next", "=1.2.3.4"] {
            let error = parse_host_list(text).unwrap_err().to_string();
            assert!(error.starts_with("--hosts: `"), "{text}: {error}");
        }
    }
}
