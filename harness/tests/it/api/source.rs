//! Parses the modules of the workspace's libraries from their source. Macros are not expanded, and code for every
//! platform and feature is included.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use syn::{Attribute, Fields, ImplItem, Item, TraitItem, Type, UseTree, Visibility};

/// A library's name, and then the names of modules.
pub type ModulePath = Vec<String>;

/// The declarations of one module.
#[derive(Default)]
pub struct Module {
    pub definitions: Vec<Definition>,
    pub imports: Vec<Import>,
    /// The type of each inherent `impl`, as it is written, with the public functions and constants in it.
    pub impls: Vec<(Vec<String>, Vec<String>)>,
}

pub struct Definition {
    pub name: String,
    pub is_public: bool,
    /// The keyword, such as `struct`.
    pub kind: &'static str,
    /// The members that programs may list exhaustively, so that none can be added: fields, variants, or a trait's
    /// required methods.
    pub fixed: Option<Vec<String>>,
    /// The members of a list that may still grow.
    pub members: Vec<String>,
}

pub struct Import {
    /// The imported name, or `None` for a glob.
    pub name: Option<String>,
    pub is_public: bool,
    pub path: Vec<String>,
}

#[derive(Default)]
pub struct Source {
    pub modules: BTreeMap<ModulePath, Module>,
}

impl Source {
    /// Adds the library whose root is `file`.
    pub fn add_library(&mut self, name: &str, file: &Path) {
        self.add_file(&[name.into()], file, file.parent().unwrap());
    }

    fn add_file(&mut self, path: &[String], file: &Path, children: &Path) {
        let text = std::fs::read_to_string(file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
        let parsed = syn::parse_file(&text).unwrap_or_else(|error| panic!("{file:?}: {error}"));
        self.add_items(path, &parsed.items, file.parent().unwrap(), children);
    }

    /// Adds the items of a module. `folder` contains the items' file, and `children` contains the files of their
    /// submodules.
    fn add_items(&mut self, path: &[String], items: &[Item], folder: &Path, children: &Path) {
        self.modules.entry(path.to_vec()).or_default();
        for item in items {
            match item {
                Item::Mod(module) if !is_for_tests(&module.attrs) => {
                    let name = module.ident.to_string();
                    let below = children.join(&name);
                    let inner = [path, &[name]].concat();
                    match &module.content {
                        Some((_, items)) => self.add_items(&inner, items, folder, &below),
                        None => self.add_file(&inner, &file_of(&module.attrs, folder, &below), &below),
                    }
                }
                Item::Use(item) if !is_for_tests(&item.attrs) => {
                    add_imports(&item.tree, Vec::new(), is_public(&item.vis), &mut self.at(path).imports);
                }
                Item::Impl(item) if item.trait_.is_none() && !is_for_tests(&item.attrs) => {
                    if let Type::Path(of) = &*item.self_ty {
                        let of = of.path.segments.iter().map(|segment| segment.ident.to_string()).collect();
                        self.at(path).impls.push((of, item.items.iter().filter_map(public_name).collect()));
                    }
                }
                _ => {}
            }
            if let Some(definition) = definition(item) {
                // An exported macro is in the root of its library, wherever it is written.
                let home = if definition.kind == "macro" { &path[..1] } else { path };
                self.at(home).definitions.push(definition);
            }
        }
    }

    fn at(&mut self, path: &[String]) -> &mut Module {
        self.modules.entry(path.to_vec()).or_default()
    }
}

fn file_of(attributes: &[Attribute], folder: &Path, below: &Path) -> PathBuf {
    let named = attributes.iter().find(|attribute| attribute.path().is_ident("path"));
    match named.map(|attribute| &attribute.meta.require_name_value().unwrap().value) {
        Some(syn::Expr::Lit(syn::ExprLit { lit: syn::Lit::Str(file), .. })) => folder.join(file.value()),
        _ if below.join("mod.rs").exists() => below.join("mod.rs"),
        _ => below.with_extension("rs"),
    }
}

fn add_imports(tree: &UseTree, mut path: Vec<String>, is_public: bool, imports: &mut Vec<Import>) {
    let (last, name) = match tree {
        UseTree::Path(step) => {
            path.push(step.ident.to_string());
            return add_imports(&step.tree, path, is_public, imports);
        }
        UseTree::Group(group) => {
            return group.items.iter().for_each(|tree| add_imports(tree, path.clone(), is_public, imports));
        }
        UseTree::Glob(_) => return imports.push(Import { name: None, is_public, path }),
        UseTree::Name(last) => (&last.ident, None),
        UseTree::Rename(last) => (&last.ident, Some(last.rename.to_string())),
    };
    if last != "self" {
        path.push(last.to_string());
    }
    imports.push(Import { name: name.or(path.last().cloned()), is_public, path });
}

fn definition(item: &Item) -> Option<Definition> {
    let (kind, attributes, visibility, name) = match item {
        Item::Const(item) => ("const", &item.attrs, Some(&item.vis), &item.ident),
        Item::Enum(item) => ("enum", &item.attrs, Some(&item.vis), &item.ident),
        Item::Fn(item) => ("fn", &item.attrs, Some(&item.vis), &item.sig.ident),
        Item::Macro(item) if has(&item.attrs, "macro_export") => {
            ("macro", &item.attrs, None, item.ident.as_ref()?)
        }
        Item::Mod(item) => ("mod", &item.attrs, Some(&item.vis), &item.ident),
        Item::Static(item) => ("static", &item.attrs, Some(&item.vis), &item.ident),
        Item::Struct(item) => ("struct", &item.attrs, Some(&item.vis), &item.ident),
        Item::Trait(item) => ("trait", &item.attrs, Some(&item.vis), &item.ident),
        Item::Type(item) => ("type", &item.attrs, Some(&item.vis), &item.ident),
        _ => return None,
    };
    let may_grow = has(attributes, "non_exhaustive");
    let (fixed, members) = match item {
        Item::Struct(item) => {
            let public = fields(&item.fields, is_public);
            if may_grow || public.len() < item.fields.len() {
                (None, public)
            } else {
                (Some(public), Vec::new())
            }
        }
        Item::Enum(item) => {
            let variants = item.variants.iter().map(variant).collect();
            if may_grow { (None, variants) } else { (Some(variants), Vec::new()) }
        }
        Item::Trait(item) => {
            let named = |provided| {
                let members = item.items.iter().filter_map(trait_member);
                members.filter(|member| member.1 == provided).map(|member| member.0).collect()
            };
            (Some(named(false)), named(true))
        }
        _ => (None, Vec::new()),
    };
    let name = name.to_string();
    let is_public = visibility.is_none_or(is_public);
    (!is_for_tests(attributes)).then_some(Definition { name, is_public, kind, fixed, members })
}

/// Returns the names of fields, or their positions in a tuple.
fn fields(fields: &Fields, counts: fn(&Visibility) -> bool) -> Vec<String> {
    let counted = fields.iter().enumerate().filter(|(_, field)| counts(&field.vis));
    counted.map(|(at, field)| field.ident.as_ref().map_or(at.to_string(), ToString::to_string)).collect()
}

fn variant(variant: &syn::Variant) -> String {
    if variant.fields.is_empty() || has(&variant.attrs, "non_exhaustive") {
        return variant.ident.to_string();
    }
    format!("{}({})", variant.ident, fields(&variant.fields, |_| true).join(", "))
}

/// Returns a trait member's name, and whether it has a default.
fn trait_member(item: &TraitItem) -> Option<(String, bool)> {
    match item {
        TraitItem::Const(item) => Some((item.ident.to_string(), item.default.is_some())),
        TraitItem::Fn(item) => Some((item.sig.ident.to_string(), item.default.is_some())),
        TraitItem::Type(item) => Some((item.ident.to_string(), false)),
        _ => None,
    }
}

fn public_name(item: &ImplItem) -> Option<String> {
    let (attributes, visibility, name) = match item {
        ImplItem::Const(item) => (&item.attrs, &item.vis, &item.ident),
        ImplItem::Fn(item) => (&item.attrs, &item.vis, &item.sig.ident),
        _ => return None,
    };
    (is_public(visibility) && !is_for_tests(attributes)).then(|| name.to_string())
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

fn has(attributes: &[Attribute], name: &str) -> bool {
    attributes.iter().any(|attribute| attribute.path().is_ident(name))
}

fn is_for_tests(attributes: &[Attribute]) -> bool {
    let mut conditions = attributes.iter().filter(|attribute| attribute.path().is_ident("cfg"));
    conditions.any(|attribute| {
        let condition = attribute.meta.require_list().unwrap().tokens.to_string().replace(' ', "");
        condition == "test" || condition.starts_with("all(test,")
    })
}
