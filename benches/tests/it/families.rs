//! Tests that a family's name selects its protocols, and that headings name what differs between rows.

use crate::place::Place;

const TINY: &str = "[[scenario]]\nname = 'tiny'\n\
    measure = { kind = 'exact', replicas = [4], clients = [1], warm_up_commits = 2, commits = 10, recovery = false }";

#[test]
fn a_family_selects_its_protocols() {
    let place = Place::with("tiny.toml", TINY);
    for selection in ["--protocol gossip,swim", "--scenario tiny/gossip"] {
        let run = place.json(&format!("run --file tiny.toml {selection} --format json"));
        let protocols: Vec<_> =
            run["results"].as_array().unwrap().iter().map(|row| &row["protocol"]).collect();
        assert_eq!(protocols, ["plumtree", "swim"], "{selection}");
    }
    assert_eq!(place.json("list quorum --format json")["protocols"].as_array().unwrap().len(), 2);
    assert_eq!(place.json("history list --protocol gossip --format json").as_array().unwrap().len(), 4);
    assert!(
        place
            .refuses("tune gossip --scenario cost --goal max-throughput", 2)
            .contains("name one of plumtree, swim")
    );
    assert!(place.refuses("run --protocol gosip", 2).contains("did you mean `gossip`?"));
}

#[test]
fn rows_that_do_other_work_are_headed_by_the_difference() {
    let place = Place::with("tiny.toml", TINY);
    place.says("run --file tiny.toml --protocol pbft,pbft-signed");
    let page = place.path().join("page.html");
    place.says("report --output page.html");
    let page = std::fs::read_to_string(page).unwrap() + &place.says("report --format text");
    let page = page.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(!page.contains("a different scenario") && page.contains("with signed commands"));
}
