//! Named UUIDs, which refer to rows that the same transaction inserts (RFC 7047 section 3.1, `<named-uuid>`).

use rustc_hash::FxHashMap;
use uuid::Uuid;

/// A resolver for the named UUIDs of a request.
pub trait Names {
    /// Returns the UUID for a name, or `None` if named UUIDs are not allowed.
    fn resolve(&mut self, name: &str) -> Option<Uuid>;

    /// Returns whether named UUIDs are allowed.
    fn allowed(&self) -> bool;
}

/// The resolver for files and for conditions of monitors, where named UUIDs are not allowed.
#[derive(Debug, Default)]
pub struct NoNames;

impl Names for NoNames {
    fn resolve(&mut self, _: &str) -> Option<Uuid> {
        None
    }

    fn allowed(&self) -> bool {
        false
    }
}

/// The row that a name refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Symbol {
    /// The row's UUID, generated at the first use of the name.
    pub uuid: Uuid,
    /// Whether an `insert` with this `uuid-name` has been parsed.
    pub created: bool,
}

/// The named UUIDs of one transaction. A name can be used before the `insert` that defines it.
pub struct SymbolTable<'a> {
    symbols: FxHashMap<String, Symbol>,
    /// Total length of the names in bytes.
    name_bytes: usize,
    new_uuid: &'a mut dyn FnMut() -> Uuid,
}

impl<'a> SymbolTable<'a> {
    /// Creates an empty table. `new_uuid` generates UUIDs.
    pub fn new(new_uuid: &'a mut dyn FnMut() -> Uuid) -> Self {
        SymbolTable {
            symbols: FxHashMap::default(),
            name_bytes: 0,
            new_uuid,
        }
    }

    /// Returns the symbol with a name. Creates it at the first use.
    pub fn symbol(&mut self, name: &str) -> &mut Symbol {
        let new_uuid = &mut self.new_uuid;
        self.symbols.entry(name.to_owned()).or_insert_with(|| {
            self.name_bytes += name.len();
            Symbol {
                uuid: new_uuid(),
                created: false,
            }
        })
    }

    /// Returns the approximate size in memory in bytes.
    pub fn size(&self) -> usize {
        // The table has spare capacity, and is copied as it grows.
        self.symbols.len() * 3 * size_of::<(String, Symbol)>() + self.name_bytes
    }

    /// Generates a UUID for a row without a name.
    pub fn new_uuid(&mut self) -> Uuid {
        (self.new_uuid)()
    }
}

impl Names for SymbolTable<'_> {
    fn resolve(&mut self, name: &str) -> Option<Uuid> {
        Some(self.symbol(name).uuid)
    }

    fn allowed(&self) -> bool {
        true
    }
}
