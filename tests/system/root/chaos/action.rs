//! The faults and tasks, and what each one needs and disturbs. `steps.rs` carries them out.

use super::setup::{Guard, Setup, Tls};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Crash,
    Stop,
    PowerCut,
    Freeze,
    FullDisk,
    SlowDisk,
    SlowDisks,
    LoseDisk,
    CrashAll,
    Isolate,
    Partition,
    DropIncoming,
    DropOutgoing,
    DropOneLink,
    CloseRaftPorts,
    StopZone,
    CutZone,
    CutZoneNorthbound,
    TransferLeader,
    Compact,
    Restore,
    AddSwitch,
    ChangeRules,
    SuspendGuard,
    RenewCertificates,
    MoveAddress,
    ReplaceNode,
    RemoveRunningNode,
    Recover,
    Rebuild,
    Grow,
    StartEmpty,
    ReturnOldFiles,
    BlankHost,
    LateZone,
    OutdatedBackup,
    RefusedRecovery,
    UndoneRecovery,
}

/// What an action takes out of service between its beginning and its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    Nothing,
    Zone,
    Node,
    /// All nodes but one, which serves alone.
    Cluster,
}

use Action::*;

impl Action {
    pub const ALL: [Self; 38] = [
        Crash,
        Stop,
        PowerCut,
        Freeze,
        FullDisk,
        SlowDisk,
        SlowDisks,
        LoseDisk,
        CrashAll,
        Isolate,
        Partition,
        DropIncoming,
        DropOutgoing,
        DropOneLink,
        CloseRaftPorts,
        StopZone,
        CutZone,
        CutZoneNorthbound,
        TransferLeader,
        Compact,
        Restore,
        AddSwitch,
        ChangeRules,
        SuspendGuard,
        RenewCertificates,
        MoveAddress,
        ReplaceNode,
        RemoveRunningNode,
        Recover,
        Rebuild,
        Grow,
        StartEmpty,
        ReturnOldFiles,
        BlankHost,
        LateZone,
        OutdatedBackup,
        RefusedRecovery,
        UndoneRecovery,
    ];

    /// The mistakes of an operator during a recovery.
    pub const MISTAKES: [Self; 6] = [
        ReturnOldFiles,
        BlankHost,
        LateZone,
        OutdatedBackup,
        RefusedRecovery,
        UndoneRecovery,
    ];

    /// The actions that start a server without its data, and so without its rules.
    pub const EMPTY: [Self; 3] = [StartEmpty, BlankHost, LateZone];

    /// The actions that slow down the disk of one node, and those of all nodes.
    pub const SLOW: [Self; 2] = [SlowDisk, SlowDisks];

    pub fn scope(self) -> Scope {
        match self {
            Crash | Stop | PowerCut | Freeze | FullDisk | LoseDisk | Isolate | Partition
            | DropIncoming | DropOutgoing | DropOneLink | CloseRaftPorts | ReplaceNode
            | RemoveRunningNode | BlankHost | RefusedRecovery => Scope::Node,
            StopZone | CutZone | CutZoneNorthbound => Scope::Zone,
            Recover | Rebuild | Grow | StartEmpty | ReturnOldFiles | LateZone | OutdatedBackup
            | UndoneRecovery => Scope::Cluster,
            SlowDisk | SlowDisks | CrashAll | TransferLeader | Compact | Restore | AddSwitch
            | ChangeRules | SuspendGuard | RenewCertificates | MoveAddress => Scope::Nothing,
        }
    }

    pub fn is_possible_in(self, setup: Setup) -> bool {
        match self {
            SlowDisks | LoseDisk | CrashAll | Partition | DropIncoming | DropOutgoing
            | DropOneLink | CloseRaftPorts | TransferLeader | ReplaceNode | RemoveRunningNode
            | Recover | ReturnOldFiles | BlankHost | RefusedRecovery | UndoneRecovery => {
                setup.clustered
            }
            Grow | StartEmpty => !setup.clustered,
            // Without the rows that turn TLS on, no zone reaches the server to show what it lacks.
            LateZone => !setup.clustered && setup.tls != Tls::Rows,
            ChangeRules | SuspendGuard => setup.guard != Guard::Off,
            RenewCertificates => setup.tls != Tls::Off,
            MoveAddress => setup.clustered && setup.virtual_address,
            _ => true,
        }
    }

    /// Returns whether the action runs commands that need a working database.
    pub fn needs_service(self) -> bool {
        matches!(
            self,
            TransferLeader
                | Compact
                | Restore
                | AddSwitch
                | ChangeRules
                | SuspendGuard
                | ReplaceNode
                | RemoveRunningNode
        )
    }

    /// Returns whether the other members get nothing from the node, although it keeps its clients.
    pub fn silences_node(self) -> bool {
        matches!(self, Freeze | Isolate | Partition | DropOutgoing)
    }

    /// Returns whether `second` can begin during this action without a loss that the manual announces.
    pub fn may_overlap(self, second: Self, setup: Setup) -> bool {
        let discards_member = |it| matches!(it, LoseDisk | ReplaceNode | RemoveRunningNode);
        match (self, second) {
            // An `ovn-ic` that restarts at an empty server before any zone has shown its ports loses them.
            (StartEmpty, _) | (_, StartEmpty) => false,
            // These wait for the servers to notice the mistake, which another step could prevent.
            _ if Self::MISTAKES.contains(&self) || Self::MISTAKES.contains(&second) => false,
            // The restore would undo the other step.
            (Restore, AddSwitch) | (AddSwitch, Restore) => false,
            // The end of the first step would end the second one too.
            (SlowDisk | SlowDisks, SlowDisk | SlowDisks) => false,
            _ if discards_member(self) && discards_member(second) => false,
            _ => match (self.scope(), second.scope()) {
                (Scope::Zone, _) | (_, Scope::Zone) => true,
                (Scope::Cluster, Scope::Nothing) => second != TransferLeader,
                (Scope::Cluster, _) | (_, Scope::Cluster) => false,
                (Scope::Node, Scope::Node) => setup.clustered && !second.needs_service(),
                (Scope::Node, Scope::Nothing) => setup.clustered || !second.needs_service(),
                (Scope::Nothing, _) => self != second,
            },
        }
    }
}
