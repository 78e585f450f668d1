//! The paths that a program can name in a library, found by following its re-exports.

use std::collections::{BTreeMap, BTreeSet};

use super::source::{ModulePath, Source};

/// The module or item that a name refers to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Module(ModulePath),
    /// A module, and a position among its definitions.
    Item(ModulePath, usize),
}

/// The imports that are being resolved, each as a module and a position. They prevent cycles such as
/// `use order::order`.
type Followed<'a> = Vec<(&'a [String], usize)>;

pub struct Surface<'a> {
    source: &'a Source,
    /// The public functions and constants of each type.
    methods: BTreeMap<Target, Vec<&'a String>>,
}

impl<'a> Surface<'a> {
    pub fn of(source: &'a Source) -> Surface<'a> {
        let mut surface = Surface { source, methods: BTreeMap::new() };
        for (path, module) in &source.modules {
            for (of, names) in &module.impls {
                for (target, _) in surface.resolve(path, of, &mut Vec::new()) {
                    surface.methods.entry(target).or_default().extend(names);
                }
            }
        }
        surface
    }

    /// Returns a line for each path of a library: `PATH KIND`, with the fixed members in braces, or `PATH::MEMBER`.
    pub fn lines(&self, library: &str) -> BTreeSet<String> {
        let mut lines = BTreeSet::new();
        self.walk(&[library.into()], library, &mut lines);
        lines
    }

    /// Returns the re-exports of a library that would expose any new public item elsewhere: globs, and modules of other
    /// libraries.
    pub fn holes(&self, library: &str) -> Vec<String> {
        let mut holes = Vec::new();
        for (path, module) in self.source.modules.iter().filter(|(path, _)| path[0] == library) {
            for import in module.imports.iter().filter(|import| import.is_public) {
                let targets = self.resolve(path, &import.path, &mut Vec::new());
                let is_foreign = |target: &Target| matches!(target, Target::Module(of) if of[0] != library);
                if import.name.is_none() {
                    holes.push(format!("{}::*", import.path.join("::")));
                } else if targets.iter().any(|(target, is_public)| *is_public && is_foreign(target)) {
                    holes.push(import.path.join("::"));
                }
            }
        }
        holes
    }

    fn walk(&self, module: &[String], shown: &str, lines: &mut BTreeSet<String>) {
        for name in self.public_names(module) {
            let shown = format!("{shown}::{name}");
            let mut targets = self.look_up(module, &name, &mut Vec::new());
            targets.retain(|(_, is_public)| *is_public);
            if targets.is_empty() {
                // The item comes from outside the workspace, or from a macro.
                lines.insert(format!("{shown} use"));
            }
            for (target, _) in targets {
                match &target {
                    Target::Module(inner) => {
                        lines.insert(format!("{shown} mod"));
                        self.walk(inner, &shown, lines);
                    }
                    Target::Item(home, at) => {
                        let item = &self.source.modules[home].definitions[*at];
                        let fixed = item.fixed.iter().map(|fixed| format!(" {{{}}}", fixed.join(", ")));
                        lines.insert(format!("{shown} {}{}", item.kind, fixed.collect::<String>()));
                        let methods = self.methods.get(&target).into_iter().flatten().copied();
                        lines.extend(
                            item.members.iter().chain(methods).map(|name| format!("{shown}::{name}")),
                        );
                    }
                }
            }
        }
    }

    fn public_names(&self, path: &[String]) -> BTreeSet<String> {
        let module = &self.source.modules[path];
        let defined = module.definitions.iter().filter(|definition| definition.is_public);
        let mut names: BTreeSet<String> = defined.map(|definition| definition.name.clone()).collect();
        for import in module.imports.iter().filter(|import| import.is_public) {
            match &import.name {
                Some(name) => names.extend([name.clone()]),
                None => match self.module_at(path, &import.path, &mut Vec::new()) {
                    Some(from) => names.extend(self.public_names(&from)),
                    None => names.extend(["*".into()]),
                },
            }
        }
        names
    }

    /// Returns the targets of a name in a module, each with whether the module exports it. A function and a module may
    /// share a name.
    fn look_up(&self, path: &[String], name: &str, followed: &mut Followed<'a>) -> Vec<(Target, bool)> {
        let (path, module) = self.source.modules.get_key_value(path).unwrap();
        let mut found = Vec::new();
        for (at, definition) in module.definitions.iter().enumerate().filter(|(_, one)| one.name == name) {
            let target = match definition.kind {
                "mod" => Target::Module([path, &[name.to_string()][..]].concat()),
                _ => Target::Item(path.clone(), at),
            };
            found.push((target, definition.is_public));
        }
        for wanted in [Some(name), None] {
            // Every other name shadows a glob.
            if wanted.is_none() && !found.is_empty() {
                break;
            }
            for (at, import) in module.imports.iter().enumerate() {
                if import.name.as_deref() != wanted || followed.contains(&(path, at)) {
                    continue;
                }
                let mut full = import.path.clone();
                full.extend(wanted.is_none().then(|| name.to_string()));
                followed.push((path, at));
                let targets = self.resolve(path, &full, followed);
                followed.pop();
                found.extend(
                    targets.into_iter().map(|(target, is_public)| (target, is_public && import.is_public)),
                );
            }
        }
        found
    }

    /// Resolves a path that is written in the module `from`.
    fn resolve(&self, from: &[String], path: &[String], followed: &mut Followed<'a>) -> Vec<(Target, bool)> {
        let Some((last, before)) = path.split_last() else { return Vec::new() };
        let Some(module) = self.module_at(from, before, followed) else { return Vec::new() };
        let named = match last.as_str() {
            "crate" => &module[..1],
            "self" => &module[..],
            "super" => &module[..module.len() - 1],
            _ => {
                let mut found = self.look_up(&module, last, followed);
                let is_library = before.is_empty() && self.source.modules.contains_key(path);
                found.extend(is_library.then(|| (Target::Module(path.to_vec()), true)));
                return found;
            }
        };
        vec![(Target::Module(named.to_vec()), true)]
    }

    fn module_at(&self, from: &[String], path: &[String], followed: &mut Followed<'a>) -> Option<ModulePath> {
        if path.is_empty() {
            return Some(from.to_vec());
        }
        self.resolve(from, path, followed).into_iter().find_map(|(target, _)| match target {
            Target::Module(module) => Some(module),
            Target::Item(..) => None,
        })
    }
}
