//! Tests clusters on simulated machines, with rate-limited network cards, clients in regions, and cores.

use consensus_bench_data::results::ExactCell;

use crate::place::Place;
use crate::plans::rows;

const CARD: f64 = 12.5e6;
const ON_CARDS: &str =
    "name = 's'\nstorage = 'wal'\npayload_bytes = 4096\ndeployment = { card_bytes_per_s = 12.5e6 }";

fn exact(deployment: &str, measure: &str) -> Place {
    exact_with("", deployment, measure)
}

fn exact_with(keys: &str, deployment: &str, measure: &str) -> Place {
    let measure = format!("kind = 'exact', recovery = false, {measure}");
    let scenario = format!(
        "name = 's'\npayload_bytes = 4096\n{keys}\ndeployment = {{ {deployment} }}\nmeasure = {{ {measure} }}"
    );
    Place::with("s.toml", format!("[[scenario]]\n{scenario}\n"))
}

fn cells(place: &Place, protocols: &str) -> Vec<(String, ExactCell)> {
    let of_rows = rows(place, &format!("--protocol {protocols}")).into_iter();
    let cells = of_rows
        .flat_map(|row| row.exact.unwrap().cells.into_iter().map(move |cell| (row.protocol.clone(), cell)));
    cells.collect()
}

fn value(cell: &ExactCell, name: &str) -> f64 {
    cell.metric(name).unwrap().value
}

#[test]
fn leaders_network_card_limits_throughput() {
    let measure = "replicas = [4, 16, 31], clients = [32], warm_up_commits = 64, commits = 128";
    let found = cells(&exact("card_bytes_per_s = 12.5e6", measure), "raft-rs,openraft,omnipaxos");
    assert_eq!(found.len(), 9);
    for (protocol, cell) in found {
        let share = value(&cell, "throughput_per_s") * 4096.0 * (cell.replicas - 1) as f64 / CARD;
        assert!((0.9..=1.0).contains(&share), "{protocol} with {} replicas: {share}", cell.replicas);
    }
}

#[test]
fn client_commands_use_the_card_of_every_receiving_replica() {
    let measure = "replicas = [4, 16, 31], clients = [64], warm_up_commits = 128, commits = 640";
    for (_, cell) in cells(&exact("card_bytes_per_s = { in = 12.5e6, out = 1e9 }", measure), "pbft") {
        let bytes = value(&cell, "busiest_card_in_bytes_per_commit");
        let share = value(&cell, "throughput_per_s") * bytes / CARD;
        assert!(
            bytes > 4096.0 && (0.9..=1.01).contains(&share),
            "{} replicas: {bytes} B, {share}",
            cell.replicas
        );
    }
}

#[test]
fn a_follower_may_take_long_to_catch_up_through_a_slow_card() {
    // With one client the cell also hands over to a follower that is cut off.
    let place = exact("card_bytes_per_s = 1.25e6", "replicas = [3], clients = [1, 64], commits = 640");
    let per_s = value(&cells(&place, "raft-rs")[1].1, "throughput_per_s");
    assert!((0.9..=1.0).contains(&(per_s * 2.0 * 4096.0 / 1.25e6)), "{per_s}/s");
}

#[test]
fn a_failure_behind_a_full_link_names_a_remedy_that_works() {
    let measure = "kind = 'exact', recovery = false, replicas = [3], clients = [1, 8], warm_up_commits = 16, commits = 80, \
                   topologies = ['t.toml']";
    let scenario = format!("[[scenario]]\nname = 's'\npayload_bytes = 32768\nmeasure = {{ {measure} }}\n");
    let place = Place::with("s.toml", scenario.clone());
    let topology = "name = 't'\nregions = ['a']\none_way_ms = [[0.25]]\nbandwidth_bytes_per_s = 1.25e5";
    std::fs::write(place.path().join("t.toml"), topology).unwrap();
    let said = crate::place::text(&place.run("run --file s.toml --protocol raft-rs").stderr);
    assert!(said.contains("filled a link") && said.contains("`[scenario.timing]`"), "{said}");

    let timing = "timing = { heartbeat_ms = 1000, election_min_ms = 10000, election_max_ms = 20000 }";
    std::fs::write(place.path().join("s.toml"), scenario + timing).unwrap();
    // With 8 clients a request takes two seconds, which the default time-out must allow.
    for (_, cell) in cells(&place, "raft-rs") {
        let per_s = value(&cell, "throughput_per_s");
        assert!((0.9..=1.0).contains(&(per_s * 32768.0 / 1.25e5)), "{per_s}/s");
    }
}

#[test]
fn a_region_that_a_topology_lacks_is_refused_with_its_line() {
    let place = exact("cores = 1", "replicas = [3], topologies = ['t.toml']");
    let head = "name = 't'\nregions = ['north']\none_way_ms = [[1]]\n";
    for (more, expected) in [
        ("client = 'east'", "t.toml: line 4: client = `east`"),
        ("placement = [\n'north',\n'east']", "t.toml: line 6: placement[1] = `east`"),
    ] {
        std::fs::write(place.path().join("t.toml"), format!("{head}{more}")).unwrap();
        for command in ["run --file s.toml --protocol raft-rs", "quorums abd --topology t.toml"] {
            let output = place.run(command);
            let said = crate::place::text(&output.stderr);
            assert!(output.status.code() == Some(2) && said.contains(expected), "{said}");
        }
    }
}

#[test]
fn a_follower_that_catches_up_does_not_stop_the_others() {
    let measure = "{ kind = 'virtual_fault_tolerance', rate_per_s = 500, seeds = 1, fault = [{ kind = 'crash', target = 'follower' }] }";
    let place = Place::with("s.toml", format!("[[scenario]]\n{ON_CARDS}\nmeasure = {measure}"));
    for row in rows(&place, "--protocol raft-rs,openraft") {
        let outage_ns = crate::plans::value(&row, "crash_follower_unavailability_ns");
        assert!(outage_ns < 50e6, "{}: {outage_ns} ns", row.protocol);
    }
}

#[test]
fn a_failure_behind_a_full_card_names_the_remedy() {
    let measure = "{ kind = 'virtual_fault_tolerance', rate_per_s = 10, for_s = 5, after_s = 3, seeds = 1, fault = [{ kind = 'crash', target = 'follower' }] }";
    // This card is slower than the adapter's time-out for large appends assumes.
    let on_cards = ON_CARDS.replace("12.5e6", "2.5e5");
    let run = |timing: &str| {
        Place::with("s.toml", format!("[[scenario]]\n{on_cards}\nmeasure = {measure}\n{timing}"))
            .run("run --file s.toml --protocol openraft")
    };
    let said = crate::place::text(&run("").stderr);
    assert!(said.contains("may have filled a network card"), "{said}");
    let longer = "timing = { heartbeat_ms = 500, election_min_ms = 3000, election_max_ms = 6000 }";
    assert!(run(longer).status.success());
}

#[test]
fn summary_shows_loaded_rate_over_ten_rounds_of_its_clients() {
    let measure = "replicas = [3], clients = [1, 32], warm_up_commits = 32, commits = 128";
    let place = exact("card_bytes_per_s = 1e7", measure);
    let loaded = value(&cells(&place, "pbft")[1].1, "throughput_per_s");
    let said = place.says("run --file s.toml --protocol raft-rs,pbft");
    let said = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(
        said.contains(&format!("pbft 4 32 {}/s", consensus_bench_data::quantity::count(loaded))),
        "{said}"
    );
    let found = place.json("run --file s.toml --protocol pbft --format json");
    assert_eq!(found["results"][0]["exact"]["cells"][1]["commits"], 320);
}

#[test]
fn clients_wait_for_the_round_trip_from_their_region() {
    let measure = "topologies = ['wan3'], replicas = [3], clients = [1], warm_up_commits = 6, commits = 60";
    let trips = |regions: &str| {
        let found = cells(&exact(&format!("client_regions = [{regions}]"), measure), "raft-rs").remove(0).1;
        ["p50", "p99"].map(|rank| {
            let [client, leader] =
                ["client", "leader"].map(|of| value(&found, &format!("{of}_latency_ns_{rank}")));
            ((client - leader) / 1e6).round()
        })
    };
    // Replica 0 leads, in eu-west-1. The round trip to us-west-1 takes 141 ms.
    assert_eq!(trips("'us-west-1'"), [141.0, 141.0]);
    assert_eq!(trips("'eu-west-1', 'eu-west-1', 'us-west-1'"), [1.0, 141.0]);
}

#[test]
fn more_cores_divide_byte_costs_but_not_request_costs() {
    let rate = |cores, costs: &str| {
        let measure = format!(
            "replicas = [3], clients = [1], warm_up_commits = 4, commits = 20, costs = {{ {costs} }}"
        );
        value(&cells(&exact(&format!("cores = {cores}"), &measure), "raft-rs")[0].1, "throughput_per_s")
    };
    assert_eq!(rate(4, "byte_ns = 400"), rate(1, "byte_ns = 100"));
    assert_eq!(rate(4, "request_ns = 1e6"), rate(1, "request_ns = 1e6"));
    assert!(rate(4, "byte_ns = 400") > 2.0 * rate(1, "byte_ns = 400"));
}

#[test]
fn a_deployment_is_part_of_the_work_and_of_its_receipt() {
    let measure = "replicas = [3], clients = [8], warm_up_commits = 8, commits = 32";
    let place = exact("card_bytes_per_s = 1e6", measure);
    let said = place.says("run --file s.toml --protocol raft-rs --save-baseline slow");
    assert!(
        said.contains("a network card of 1.00 MB/s each way") && said.contains("Commits per second"),
        "{said}"
    );
    place.says("receipt latest --output receipt.json");
    place.says("reproduce receipt.json");
    std::fs::copy(
        exact("card_bytes_per_s = 2e6", measure).path().join("s.toml"),
        place.path().join("s.toml"),
    )
    .unwrap();
    place.says("run --file s.toml --protocol raft-rs");
    let compared = place.run("compare slow latest");
    let said = crate::place::text(&[compared.stdout, compared.stderr].concat());
    assert!(said.contains("deployment.card_bytes_per_s"), "{said}");
}

#[test]
fn per_link_bandwidth_gets_a_warning_about_large_clusters() {
    let measure = "{ kind = 'exact', topologies = ['far_follower'], replicas = [3], clients = [1], commits = 8, warm_up_commits = 1 }";
    let place = Place::with("s.toml", format!("[[scenario]]\nname = 's'\nmeasure = {measure}"));
    assert!(place.says("run --file s.toml --protocol raft-rs").contains("This favours large clusters"));
}

#[test]
fn the_value_of_a_read_travels_with_its_answer() {
    let measure = "replicas = [3], clients = [32], warm_up_commits = 64, commits = 1280";
    let rates = |card: &str| {
        let place = exact_with("read_percent = 99", &format!("card_bytes_per_s = {{ {card} }}"), measure);
        // Reads that go through the log carry no value there either.
        let found = cells(&place, "raft-rs:quorum,raft-rs:log,omnipaxos,pbft").into_iter();
        found.map(|(protocol, cell)| (protocol, value(&cell, "throughput_per_s") * 4096.0 / CARD))
    };
    for (protocol, share) in rates("in = 1.25e9, out = 12.5e6") {
        assert!((0.85..=1.0).contains(&share), "{protocol} fills {share} of the card with values");
    }
    for (protocol, share) in rates("in = 12.5e6, out = 1.25e9") {
        assert!(share > 4.0, "{protocol} is limited by values that nobody sends: {share}");
    }
}

#[test]
fn each_rate_names_the_resource_that_limits_it() {
    let closed = "clients = [64]";
    let open = "clients = [1], rates_per_s = [3000]";
    for (keys, card, load, costs, limit, full) in [
        ("", "12.5e6", closed, "", "card, out", "busiest_card_out_share"),
        ("", "{ in = 1e6, out = 1e9 }", closed, "", "card, in", "busiest_card_in_share"),
        ("", "12.5e6", open, "", "card, out", "busiest_card_out_share"),
        ("", "1e10", closed, "request_ns = 1e6", "CPU", "busiest_core_share"),
        ("", "1e10", open, "request_ns = 1e6", "CPU", "busiest_core_share"),
        ("storage = 'wal'", "1e10", closed, "fsync_ns = 5e7", "disk", "busiest_disk_share"),
        ("", "1e10", closed, "request_ns = 1e3", "clients", ""),
        ("", "1e10", open, "request_ns = 1e3", "offered rate", ""),
    ] {
        let measure =
            format!("replicas = [3], {load}, warm_up_commits = 128, commits = 640, costs = {{ {costs} }}");
        let place = exact_with(keys, &format!("card_bytes_per_s = {card}"), &measure);
        let cell = cells(&place, "raft-rs").pop().unwrap().1;
        let shares =
            cell.metrics.iter().filter(|one| one.key.name().starts_with("busiest_") && one.unit == "1");
        let found: Vec<_> = shares.filter(|one| one.value >= 0.9).map(|one| one.key.name()).collect();
        assert_eq!(found.concat(), full, "{measure}");
        let said = place.says("run --file s.toml --protocol raft-rs --verbose");
        assert!(said.lines().any(|line| line.trim_end().ends_with(limit)), "{limit}: {said}");
        assert_eq!(said.contains("Not modelled: the bandwidth of disks"), !keys.is_empty(), "{said}");
    }
}

#[test]
fn the_model_predicts_each_deployment_on_its_own_machines() {
    let measure = "replicas = [3, 5], clients = [1, 4, 16], warm_up_commits = 32, commits = 320";
    let file = |card: &str| {
        let place = exact(&format!("card_bytes_per_s = {card}"), measure);
        std::fs::read_to_string(place.path().join("s.toml")).unwrap()
    };
    let place = Place::with("s.toml", file("12.5e6") + &file("25e6").replace("name = 's'", "name = 'fast'"));
    place.says("run --file s.toml --protocol raft-rs");
    let found = place.json("model raft-rs --predict clients=64,replicas=9 --format json");
    for (index, card) in [CARD, 2.0 * CARD].into_iter().enumerate() {
        let predicted = &found["predictions"][index];
        let per_s = predicted["prediction"]["throughput_per_s"]["value"].as_f64().unwrap();
        assert!((per_s * 4096.0 * 8.0 / card - 1.0).abs() < 0.05, "{predicted}");
        assert!(predicted["place"].as_str().unwrap().contains("a network card of"), "{predicted}");
        assert_eq!(found["model"]["deployments"][index]["card_bytes_per_s"], card);
    }
    let stored =
        consensus_bench_model::fitted::file::read(&place.home().join("models/raft-rs.json")).unwrap();
    assert_eq!(stored.places.len(), 2);
}

#[test]
fn advice_names_the_full_resource_and_its_gain_is_reached() {
    let run = |card: f64, request_ns: f64| {
        let measure = format!(
            "replicas = [5], clients = [64], warm_up_commits = 128, commits = 1280, costs = {{ request_ns = {request_ns} }}"
        );
        let place = exact(&format!("card_bytes_per_s = {card}"), &measure);
        let per_s = value(&cells(&place, "raft-rs")[0].1, "throughput_per_s");
        (per_s, place.json("recommend latest --format json")["recommendations"][0].clone())
    };
    for (rule, full, relieved, unrelated) in [
        ("card-bound", (CARD, 1e3), (2.0 * CARD, 1e3), (CARD, 5e2)),
        ("core-bound", (1e10, 1e6), (1e10, 5e5), (2e10, 1e6)),
    ] {
        let [(before, advice), (after, _), (same, _)] =
            [full, relieved, unrelated].map(|(card, request_ns)| run(card, request_ns));
        assert_eq!(advice["rule"], rule, "{advice}");
        let expected = advice["expected"]["ratio"].as_f64().unwrap();
        assert!((after / before / expected - 1.0).abs() < 0.05, "{rule}: {before} to {after}, {advice}");
        assert!((same / before - 1.0).abs() < 0.05, "{rule}: {before} to {same}");
    }
    assert!(run(1e10, 1e3).1.is_null(), "nothing is full");
}

#[test]
fn a_full_disk_gets_advice_whose_gain_is_reached_and_the_page_shows_it() {
    let [(place, before), (_, after)] = [5e7, 2.5e7].map(|fsync_ns| {
        let measure =
            format!("replicas = [3], clients = [16], commits = 320, costs = {{ fsync_ns = {fsync_ns} }}");
        let place = exact_with("storage = 'wal'", "card_bytes_per_s = 1e10", &measure);
        let per_s = value(&cells(&place, "raft-rs")[0].1, "throughput_per_s");
        (place, per_s)
    });
    let advice = &place.json("recommend --format json")["recommendations"][0];
    assert_eq!(advice["rule"], "disk-bound", "{advice}");
    assert!(
        (after / before / advice["expected"]["ratio"].as_f64().unwrap() - 1.0).abs() < 0.05,
        "{after} {advice}"
    );
    let page = place.says("report --output -");
    for text in
        ["Commits per second, and response times", "simulated time", "Each replica has", "faster fsync"]
    {
        assert!(page.contains(text), "{text}");
    }
    assert!(!page.contains("Nothing to recommend"));
}

#[test]
fn a_protocols_name_finds_the_rows_of_its_read_modes() {
    let place = exact(
        "card_bytes_per_s = 12.5e6",
        "replicas = [3], clients = [32], warm_up_commits = 64, commits = 320",
    );
    place.says("run --file s.toml --protocol raft-rs");
    place.says("run --file s.toml --protocol raft-rs --reads 50");
    let advice = &place.json("recommend --protocol raft-rs --format json")["recommendations"][0];
    assert!(advice["protocol"].as_str().unwrap().starts_with("raft-rs:"), "{advice}");
    assert!(place.refuses("model raft-rs", 5).contains("name one of raft-rs:quorum, "));
}
