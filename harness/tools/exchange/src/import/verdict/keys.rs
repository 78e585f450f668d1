//! Which operations go to the same object.

use std::collections::BTreeMap;

use super::{Action, NIL, Operation, Outcome, Value, Values};

/// The operations on each key. Where they have no field for it, Jepsen has the key in front of the value.
pub(super) fn by_key(
    operations: Vec<Operation>,
    values: &mut Values,
) -> BTreeMap<Option<Value>, Vec<Operation>> {
    let mut has_keys_in_front =
        |operation: &Operation| operation.key.is_none() && key_and_value(operation, values).is_some();
    let in_front = operations.iter().all(&mut has_keys_in_front);
    let mut keys: BTreeMap<Option<Value>, Vec<Operation>> = BTreeMap::new();
    for mut operation in operations {
        if let Some((key, asked, outcome)) = key_and_value(&operation, values).filter(|_| in_front) {
            operation.key = Some(key).filter(|key| *key != NIL);
            (operation.asked, operation.outcome) = (Some(asked), outcome);
        }
        keys.entry(operation.key).or_default().push(operation);
    }
    keys.values_mut().for_each(|operations| without_versions(operations, values));
    keys
}

/// Jepsen's tests of etcd have the version of a register in front of its value, and nothing there in questions. The order of
/// versions is not checked.
fn without_versions(operations: &mut [Operation], values: &mut Values) {
    let mut has_place_for_one = |operation: &Operation| {
        let asked = operation.asked.and_then(|asked| values.list(asked)?.first().copied());
        asked == Some(NIL) && key_and_value(operation, values).is_some()
    };
    if operations.iter().all(&mut has_place_for_one) {
        for operation in operations {
            if let Some((_, asked, outcome)) = key_and_value(operation, values) {
                (operation.asked, operation.outcome) = (Some(asked), outcome);
            }
        }
    }
}

/// The key, what was asked, and what came back, if the key is in front of both.
fn key_and_value(operation: &Operation, values: &mut Values) -> Option<(Value, Value, Outcome)> {
    let is_compare = operation.action == Action::Compare;
    let (key, asked) = apart(operation.asked?, is_compare, values)?;
    let outcome = match operation.outcome {
        // What comes back of the others is an acknowledgement, in any form.
        Outcome::Done(Some(value)) if operation.action.shows_value() => {
            Outcome::Done(Some(apart(value, is_compare, values)?.1))
        }
        other => other,
    };
    Some((key, asked, outcome))
}

/// `[key value]` apart, and of a compare-and-set `[key [old new]]` or `[key old new]`.
fn apart(value: Value, is_compare: bool, values: &mut Values) -> Option<(Value, Value)> {
    match *values.list(value)? {
        [key, pair] if is_compare && values.list(pair).is_some() => Some((key, pair)),
        [key, old, new] if is_compare => Some((key, values.add_list(&[old, new]))),
        [key, value] if !is_compare && values.list(key).is_none() => Some((key, value)),
        _ => None,
    }
}
