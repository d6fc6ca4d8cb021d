//! Parses the Rust sources to find out how the ledger's types, module actions and tables are
//! encoded as bytes. The description of one encoding is a `Layout`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use syn::{Expr, Fields, GenericArgument, ImplItem, Item, Lit, PathArguments, Type, Visibility};

/// The types that the hand-written code of the SDKs refers to.
const ROOT_TYPE_NAMES: [&str; 9] = [
    "Transaction",
    "FinalReceipt",
    "KeyProof",
    "AccountProof",
    "Account",
    "Holding",
    "Asset",
    "FirstValidator",
    "LedgerEvent",
];

/// How a value is encoded.
#[derive(Debug, Clone, PartialEq)]
pub enum Layout {
    Primitive(&'static str),
    Named(String),
    /// A byte array.
    Fixed(usize),
    Array(Box<Layout>, usize),
    List(Box<Layout>),
    Option(Box<Layout>),
    Tuple(Vec<Layout>),
    Struct(Vec<(String, Layout)>),
    Enum(Vec<(String, Layout)>),
}

pub const UNIT_TYPE_LAYOUT: Layout = Layout::Primitive("unit");

pub struct Module {
    pub name: String,
    pub number: u16,
    pub action: Layout,
    pub event: Layout,
}

pub struct Table {
    pub module: u16,
    pub name: String,
    pub key: Layout,
    pub value: Layout,
}

/// Everything that the codecs are generated from.
#[derive(Default)]
pub struct Schema {
    /// Structs and enums, each after the types that it contains.
    pub types: Vec<(String, Layout)>,
    pub modules: Vec<Module>,
    pub tables: Vec<Table>,
}

/// The items of the source files by name. A name can occur in several files.
#[derive(Default)]
struct SourceIndex {
    types: BTreeMap<String, Vec<(PathBuf, Item)>>,
    constants: BTreeMap<String, Vec<(PathBuf, Expr)>>,
}

/// Lists the files under `directory` recursively, in sorted order and without tests.
fn source_files(directory: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = directory
        .read_dir()
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    paths.retain(|path| path.file_stem().unwrap() != "tests");

    paths
        .into_iter()
        .flat_map(|path| {
            if path.is_dir() {
                source_files(&path)
            } else {
                vec![path]
            }
        })
        .collect()
}

pub fn pascal_case(name: &str) -> String {
    name.split('_')
        .map(|word| word[..1].to_uppercase() + &word[1..])
        .collect()
}

fn snake_case(name: &str) -> String {
    let letters = name.chars().enumerate();
    letters
        .flat_map(|(i, c)| {
            (i > 0 && c.is_uppercase())
                .then_some('_')
                .into_iter()
                .chain(c.to_lowercase())
        })
        .collect()
}

/// Returns the runtime's module that a file belongs to.
fn runtime_module_of(file: &Path) -> Option<String> {
    let (_, inner) = file.to_str()?.split_once("runtime/src/")?;
    let module = match Vec::from_iter(inner.split(['/', '.']))[..] {
        ["modules", module @ "mall", ..] | ["modules", _, module, ..] => module,
        // Give framework types the prefix `Wmall`, because released SDKs already export
        // `Electorate` under the name `WmallElectorate`.
        ["framework", ..] => "wmall",
        [file, ..] => file,
        [] => return None,
    };
    Some(module.into())
}

/// Resolves `path` as written in `file`. Prefers a definition in a module that `path` names, and
/// then the definition closest to `file` in the directory tree. Panics if there is none, or on a
/// tie.
fn closest_definition<'a, T>(
    all: &'a BTreeMap<String, Vec<(PathBuf, T)>>,
    path: &syn::Path,
    file: &Path,
) -> &'a (PathBuf, T) {
    let words = Vec::from_iter(
        path.segments
            .iter()
            .map(|segment| segment.ident.to_string()),
    );
    let (name, qualifiers) = words.split_last().unwrap();
    let closeness = |(other, _): &(PathBuf, T)| {
        let is_named = runtime_module_of(other).is_some_and(|module| qualifiers.contains(&module));
        (
            is_named,
            other
                .iter()
                .zip(file)
                .take_while(|(one, other)| one == other)
                .count(),
        )
    };

    let found = all
        .get(name)
        .unwrap_or_else(|| panic!("{}: no definition of {name}", file.display()));
    let best = found.iter().max_by_key(|one| closeness(one)).unwrap();

    let best_matches = found
        .iter()
        .filter(|other| closeness(other) == closeness(best))
        .count();
    assert_eq!(
        best_matches,
        1,
        "{}: {name} is ambiguous; write it with its module",
        file.display()
    );

    best
}

fn type_arguments(path: &syn::Path) -> Vec<&Type> {
    let PathArguments::AngleBracketed(all) = &path.segments.last().unwrap().arguments else {
        return Vec::new();
    };
    all.args
        .iter()
        .filter_map(|one| {
            if let GenericArgument::Type(one) = one {
                Some(one)
            } else {
                None
            }
        })
        .collect()
}

impl SourceIndex {
    fn add(&mut self, file: &Path, item: &Item) {
        let mut constant = |name: &syn::Ident, value: &Expr| {
            self.constants
                .entry(name.to_string())
                .or_default()
                .push((file.into(), value.clone()));
        };

        let (name, item) = match item {
            Item::Const(found) => return constant(&found.ident, &found.expr),
            Item::Impl(block) => {
                for inner in &block.items {
                    if let ImplItem::Const(found) = inner {
                        constant(&found.ident, &found.expr);
                    }
                }
                return;
            }
            Item::Struct(found) => (found.ident.to_string(), item.clone()),
            Item::Enum(found) => (found.ident.to_string(), item.clone()),
            Item::Type(found) => (found.ident.to_string(), item.clone()),
            // `number! { /** docs */ Name, u64 }` declares a wrapper of an integer.
            Item::Macro(call) if call.mac.path.is_ident("number") => {
                let words = Vec::from_iter(
                    call.mac
                        .tokens
                        .clone()
                        .into_iter()
                        .map(|token| token.to_string()),
                );
                let [.., name, _, inner] = &words[..] else {
                    panic!("{words:?}")
                };
                (
                    name.clone(),
                    syn::parse_str(&format!("type {name} = {inner};")).unwrap(),
                )
            }
            _ => return,
        };

        self.types
            .entry(name)
            .or_default()
            .push((file.into(), item));
    }

    /// Evaluates a literal, or a constant whose value is a literal.
    fn evaluate_literal(&self, value: &Expr, file: &Path) -> String {
        match value {
            Expr::Lit(syn::ExprLit {
                lit: Lit::Int(number),
                ..
            }) => number.base10_digits().into(),
            Expr::Lit(syn::ExprLit {
                lit: Lit::Str(text),
                ..
            }) => text.value(),
            Expr::Path(path) => {
                let name = path.path.segments.last().unwrap().ident.to_string();
                // Skip aliases such as `const NAME = state::NAME`, which would otherwise resolve to
                // themselves.
                let is_alias = |value: &Expr| matches!(value, Expr::Path(other) if other.path.segments.last().unwrap().ident == name);
                let found = self.constants[&name]
                    .iter()
                    .filter(|(_, value)| !is_alias(value))
                    .cloned()
                    .collect();

                let (file, value) =
                    closest_definition(&BTreeMap::from([(name, found)]), &path.path, file).clone();
                self.evaluate_literal(&value, &file)
            }
            _ => panic!("{}: expected a literal or a constant", file.display()),
        }
    }

    fn layout_of_fields(&self, fields: &Fields, file: &Path, schema: &mut Schema) -> Layout {
        let mut layouts = Vec::from_iter(
            fields
                .iter()
                .map(|field| self.layout_of_type(&field.ty, file, schema)),
        );
        match fields {
            Fields::Named(_) => {
                let names = fields
                    .iter()
                    .map(|field| field.ident.as_ref().unwrap().to_string());
                Layout::Struct(names.zip(layouts).collect())
            }
            _ if layouts.len() > 1 => Layout::Tuple(layouts),
            _ => layouts.pop().unwrap_or(UNIT_TYPE_LAYOUT),
        }
    }

    /// Returns the layout of a type defined in the sources, and adds structs and enums to the
    /// schema. The name of a type in a runtime module is prefixed with the module's name.
    fn layout_of_definition(&self, path: &syn::Path, file: &Path, schema: &mut Schema) -> Layout {
        let (file, item) = closest_definition(&self.types, path, file);
        let (name, layout) = match item {
            Item::Struct(found) => (
                &found.ident,
                self.layout_of_fields(&found.fields, file, schema),
            ),
            Item::Enum(found) => {
                let variant = |one: &syn::Variant| {
                    (
                        snake_case(&one.ident.to_string()),
                        self.layout_of_fields(&one.fields, file, schema),
                    )
                };
                (
                    &found.ident,
                    Layout::Enum(found.variants.iter().map(variant).collect()),
                )
            }
            Item::Type(alias) => return self.layout_of_type(&alias.ty, file, schema),
            _ => unreachable!(),
        };

        if !matches!(layout, Layout::Struct(_) | Layout::Enum(_)) {
            return layout;
        }

        let name = format!(
            "{}{name}",
            runtime_module_of(file).map_or(String::new(), |module| pascal_case(&module))
        );
        match schema.types.iter().find(|(known, _)| *known == name) {
            Some((_, known)) => assert_eq!(*known, layout, "two types are named {name}"),
            None => schema.types.push((name.clone(), layout)),
        }

        Layout::Named(name)
    }

    fn layout_of_type(&self, rust_type: &Type, file: &Path, schema: &mut Schema) -> Layout {
        let path = match rust_type {
            Type::Tuple(tuple) if tuple.elems.is_empty() => return UNIT_TYPE_LAYOUT,
            Type::Tuple(tuple) => {
                return Layout::Tuple(
                    tuple
                        .elems
                        .iter()
                        .map(|one| self.layout_of_type(one, file, schema))
                        .collect(),
                );
            }
            Type::Array(array) => {
                let length = self.evaluate_literal(&array.len, file).parse().unwrap();
                return match self.layout_of_type(&array.elem, file, schema) {
                    Layout::Primitive("u8") => Layout::Fixed(length),
                    item => Layout::Array(item.into(), length),
                };
            }
            Type::Path(path) => &path.path,
            _ => panic!(
                "{}: the SDKs have no codec for this kind of type",
                file.display()
            ),
        };

        let name = path.segments.last().unwrap().ident.to_string();
        let mut argument = || self.layout_of_type(type_arguments(path)[0], file, schema);
        match name.as_str() {
            "String" => Layout::Primitive("string"),
            "AccountId" => Layout::Primitive("account"),
            "TransactionId" => Layout::Primitive("id"),
            "Position" => Layout::Primitive("position"),
            // A hash in nomt-core's trie.
            "Node" if runtime_module_of(file).is_none() => Layout::Fixed(32),
            "Box" => argument(),
            "Option" => Layout::Option(argument().into()),
            "Vec" => match argument() {
                Layout::Primitive("u8") => Layout::Primitive("bytes"),
                item => Layout::List(item.into()),
            },
            _ => match ["bool", "u8", "u16", "u32", "u64", "u128"]
                .into_iter()
                .find(|known| *known == name)
            {
                Some(primitive) => Layout::Primitive(primitive),
                None => self.layout_of_definition(path, file, schema),
            },
        }
    }

    /// Reads a runtime module's name, number and layouts from its `impl Module` block.
    fn parse_module_impl(&self, block: &syn::ItemImpl, file: &Path, schema: &mut Schema) -> Module {
        let mut literals = BTreeMap::new();
        let mut layouts = BTreeMap::new();
        for item in &block.items {
            match item {
                ImplItem::Const(one) if one.ident == "NUMBER" || one.ident == "NAME" => {
                    literals.insert(
                        one.ident.to_string(),
                        self.evaluate_literal(&one.expr, file),
                    );
                }
                ImplItem::Type(one) if one.ident == "Act" || one.ident == "Event" => {
                    layouts.insert(
                        one.ident.to_string(),
                        self.layout_of_type(&one.ty, file, schema),
                    );
                }
                _ => {}
            }
        }

        Module {
            name: literals["NAME"].clone(),
            number: literals["NUMBER"].parse().unwrap(),
            action: layouts["Act"].clone(),
            event: layouts["Event"].clone(),
        }
    }

    /// Returns the table that a public constant declares.
    fn parse_table_constant(
        &self,
        constant: &syn::ItemConst,
        file: &Path,
        schema: &mut Schema,
    ) -> Option<Table> {
        let (Visibility::Public(_), Type::Path(path), Expr::Call(call)) =
            (&constant.vis, &*constant.ty, &*constant.expr)
        else {
            return None;
        };
        let [key, value] = type_arguments(&path.path)[..] else {
            return None;
        };

        Some(Table {
            module: self.evaluate_literal(&call.args[0], file).parse().unwrap(),
            name: self.evaluate_literal(&call.args[1], file),
            key: self.layout_of_type(key, file, schema),
            value: self.layout_of_type(value, file, schema),
        })
    }
}

impl Schema {
    pub fn read(repository: &Path) -> Self {
        let mut sources = SourceIndex::default();
        let mut schema = Self::default();
        let mut items = Vec::new();
        for file in ["rbft", "ledger", "runtime"]
            .iter()
            .flat_map(|name| source_files(&repository.join(format!("chain/{name}/src"))))
        {
            let parsed = syn::parse_file(&std::fs::read_to_string(&file).unwrap()).unwrap();
            items.extend(parsed.items.into_iter().map(|item| (file.clone(), item)));
        }

        items.sort_by_cached_key(|(file, _)| runtime_module_of(file));
        items
            .iter()
            .for_each(|(file, item)| sources.add(file, item));

        for name in ROOT_TYPE_NAMES {
            sources.layout_of_definition(
                &syn::parse_str(name).unwrap(),
                &repository.join("chain/ledger/src/lib.rs"),
                &mut schema,
            );
        }

        let action = Layout::Enum(Vec::new());
        let event = Layout::Named("LedgerEvent".into());
        schema.modules.push(Module {
            name: "ledger".into(),
            number: 0,
            action,
            event,
        });

        for (file, item) in &items {
            match item {
                Item::Impl(block)
                    if block
                        .trait_
                        .as_ref()
                        .is_some_and(|(path, _)| path.is_ident("Module")) =>
                {
                    let module = sources.parse_module_impl(block, file, &mut schema);
                    schema.modules.push(module);
                }
                Item::Const(constant) => {
                    let table = sources.parse_table_constant(constant, file, &mut schema);
                    schema.tables.extend(table);
                }
                _ => {}
            }
        }

        schema.modules.sort_by_key(|module| module.number);
        schema
    }

    /// If `layout` refers to a type by name, returns that type's layout. Otherwise returns `layout`
    /// itself.
    pub fn resolve<'a>(&'a self, layout: &'a Layout) -> &'a Layout {
        let Layout::Named(name) = layout else {
            return layout;
        };
        &self
            .types
            .iter()
            .find(|(known, _)| known == name)
            .unwrap()
            .1
    }

    /// Returns the name by which the SDKs select a table, such as `points.cards`.
    pub fn table_name(&self, table: &Table) -> String {
        format!(
            "{}.{}",
            self.modules
                .iter()
                .find(|module| module.number == table.module)
                .unwrap()
                .name,
            table.name
        )
    }
}
