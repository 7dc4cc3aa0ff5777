// What GET /data answers: one line of JSON for each report. The first line is the report of the
// node that serves the page. Texts have one character for each byte: see readable() in format.js.
// A part that the user may not see is missing. This file is only for the type check.

type Info = Record<string, string | undefined>;
type SlotRange = [first: number, last: number];
type SlotGroup = [group: number, keys: number, bytes: number, commands: number, cpu_us: number];

interface NodeReport {
    kind: "node";
    /** Empty without a cluster. */
    id: string;
    now_ms: number;
    /** Some fields of INFO. Missing, as all that follows, if the node refuses the user. */
    info?: Info;
    /** For how long the slowest worker has not answered. */
    stuck_ms?: number;
    columns?: string[];
    samples?: number[][];
    slots?: SlotGroup[];
    replicas?: Replica[];
    hot_keys?: HotKey[];
    slow?: SlowCommand[];
    forwarding?: ForwardPeer[];
    ordering_losses?: OrderingLoss[];
    disk?: Disk;
    /** When the snapshot was written. 0: there is none. */
    snapshot_ms?: number;
    /** Only a few nodes of a cluster send their events. The newest comes first. */
    events?: { since_ms: number; list: NodeEvent[] };
    /** Older changes are omitted when few samples were requested. */
    changes?: NodeChange[];
    /** The rows of CONFIG PENDING. The names need the permission for that command. */
    edits?: { kind: "option" | "user" | "file"; state: string; name?: string }[];
    /** The node's entry in its own cluster-peers, or empty. */
    peer_name?: string;
    /** The same for the nodes that this node cannot reach, by their IDs. */
    unreachable_names?: Record<string, string>;
    /** Missing in the report of 0.5.0. */
    health?: HealthFinding[];
    commands?: CommandCounts[];
    errors?: ErrorCounts[];
    /** Needs the permission for CLIENT LIST. */
    clients?: ClientGroup[];
    /** A node groups its clients only while somebody looks, so its first report lacks them. */
    are_clients_pending?: boolean;
    /** Missing, as all that follows, in the report of 0.5.0. */
    slowest?: SlowCommand[];
    running_scripts?: RunningScript[];
    error_samples?: ErrorSample[];
    indexes?: SearchIndex[];
    /** Includes the indexes that are not listed. */
    indexes_count?: number;
}

/** As in core/health/health_findings.h. */
interface HealthFinding {
    code: string;
    severity: "critical" | "warning" | "note";
    concerns_cluster: boolean;
    title: string;
    detail: string;
    advice: string;
}

interface ClientIdentity {
    host: string;
    user: string;
    name: string;
    library: string;
}

/** The optional fields need permissions. */
interface RunningScript {
    elapsed_ms: number;
    is_function: boolean;
    is_killable: boolean;
    /** The function's name, or the script's SHA-1. */
    name?: string;
    source?: string;
    is_cut?: boolean;
    client?: ClientIdentity;
    address?: string;
}

/** A recent error of one kind. The optional fields need permissions. */
interface ErrorSample {
    /** The container of an unknown subcommand. Empty for an unknown command, or an error without a command. */
    command: string;
    is_unknown: boolean;
    count: number;
    age_ms: number;
    unknown_name?: string;
    text?: string;
    is_cut?: boolean;
    client?: ClientIdentity;
}

/** One node's part of an index. */
interface SearchIndex {
    database: number;
    name: string;
    is_cut: boolean;
    /** Distinguishes truncated names. */
    name_hash?: number;
    metrics?: IndexMetrics;
}

type IndexMetrics = Record<"documents" | "bytes" | "vector_bytes" | "failures" | "keys_to_scan" | "paused", number>;

/** Of an error code or a command. Rates are moving averages. */
interface ErrorCounts {
    name: string;
    /** Since startup or CONFIG RESETSTAT. */
    errors: number;
    errors_per_minute: number;
    /** The time since the last error, if that is known. */
    error_age_ms?: number;
}

interface CommandCounts extends ErrorCounts {
    per_minute: number;
    us_per_minute: number;
}

/** The open connections of one application. */
interface ClientGroup extends Partial<ClientIdentity> {
    /** Missing, like the identity, in the row for all other clients. */
    command?: string;
    /** The last command does not exist. */
    sent_unknown?: boolean;
    /** The browser has made the row from a running script. */
    runs_script?: boolean;
    connections: number;
    blocked: number;
    bytes: number;
    per_minute: number;
}

/** The file system of `dir`. */
interface Disk {
    size_bytes: number;
    free_bytes: number;
}

interface NodeEvent {
    time_ms: number;
    kind: "join" | "removal" | "failure" | "return" | "failover" | "role" | "move";
    /** Of a move, whose text lacks the subject. */
    slots: number;
    text: string;
}

/** A flush or configuration change on one node. */
interface NodeChange {
    serial: number;
    time_ms: number;
    kind: "flush" | "option" | "user";
    /** Deleted by a flush. */
    keys: number;
    text: string;
}

/** A line of the event list. Its time is by the clock of the serving node. */
interface EventRow {
    time_ms: number;
    kind: NodeEvent["kind"] | NodeChange["kind"];
    text: string;
    detail: string;
}

/** The time that an application has recently lost to strict ordering across shards. */
interface OrderingLoss {
    name: string;
    library: string;
    host: string;
    waits: number;
    lost_us: number;
}

/** A node to which requests were forwarded. The figures count from the start. */
interface ForwardPeer {
    id: string;
    state: "up" | "connecting" | "down" | "refused";
    trouble: string;
    requests: number;
    bytes: number;
    round_trip_us: number;
}

interface Replica {
    id: string;
    host: string;
    port: number;
    follows: boolean;
    lag_bytes: number;
    lag_ms: number;
}

interface HotKey {
    name?: string;
    is_cut: boolean;
    database: number;
    slot: number;
    per_second: number;
    per_mille: number;
}

interface SlowCommand {
    time_s: number;
    duration_us: number;
    arguments: string[];
    is_cut: boolean;
    client: string;
    client_name: string;
}

interface ClusterReport {
    kind: "cluster";
    is_ok: boolean;
    leader: string;
    nodes?: MapNode[];
    sites?: Sites;
    /** By the number of the shard. A has the rank 0. */
    letters?: [rank: number, text: string][];
    owners?: [first: number, last: number, shard: number][];
    /** Slots that a tool moves key by key. */
    marked?: SlotRange[];
    /** The lowest unsharded database. */
    spread_databases?: number;
    /** Numbers and ranges, such as "0,2-3", or "none". */
    sharded_databases?: string;
    /** Whole databases have keys. */
    is_anchored?: boolean;
    moves?: Move[];
    /** The number of scripts that can fail across shards, and of those that recently did. */
    unsafe_scripts: number;
    failing_scripts: number;
    scripts?: UnsafeScript[];
}

interface UnsafeScript {
    name: string;
    database: number;
    is_failing: boolean;
    keys: [name: string, isTruncated: boolean][];
}

interface MapNode {
    id: string;
    host: string;
    port: number;
    name: string;
    /** The node's entry in the cluster-peers of the serving node, or empty. */
    peer_name: string;
    zone: string;
    shard: number;
    is_primary: boolean;
    is_in_sync: boolean;
    has_failed: boolean;
    is_spare: boolean;
    has_standalone_port: boolean;
    has_sentinel_port: boolean;
    is_reached: boolean;
    is_loading: boolean;
    /** These three exist only in a cluster with two sites. */
    site?: string;
    is_standby?: boolean;
    is_complete?: boolean;
}

interface Sites {
    /** During a switchover, its target. */
    home: string;
    standby: string;
    is_switching: boolean;
}

interface Move {
    source: string;
    target: string;
    state: "running" | "completed" | "failed" | "cancelled";
    is_balancing: boolean;
    slots: number;
    slots_left: number;
    left?: SlotRange[];
    bytes: number;
    updated_ms: number;
    error: string;
}

/** One node's line in the response to GET /memory. */
interface UsageLine {
    kind: "memory";
    id: string;
    is_allowed: boolean;
    /** The node is sampling its keys for a newer report. */
    is_running?: boolean;
    report?: UsageReport;
}

interface UsageReport {
    age_ms: number;
    is_replica: boolean;
    is_exact: boolean;
    /** The period that requests, hits and misses cover. */
    seconds: number;
    patterns: PatternRow[];
    largest: LargeKey[];
}

interface PatternRow {
    /** These two are missing in the row for all other keys. */
    database?: number;
    pattern?: string;
    types: string[];
    keys: number;
    bytes: number;
    disk_bytes: number;
    keys_without_ttl: number;
    requests: number;
    hits: number;
    misses: number;
}

interface LargeKey {
    database: number;
    name?: string;
    is_cut: boolean;
    type: string;
    bytes: number;
    disk_bytes: number;
    has_ttl: boolean;
}

/** The merged reports of several nodes. */
interface Usage {
    reports: UsageReport[];
    /** Requests, hits and misses are per second. */
    patterns: PatternRow[];
    largest: (LargeKey & { member: Member })[];
    /** The shards whose keys no node has reported. */
    missing: Shard[];
}

// What the page makes of the reports: model.js.

/** The figures of one period, by the names of the columns. */
type Sample = Record<string, number>;

interface Member {
    id: string;
    /** The node's name in cluster-peers, or else its address. */
    address: string;
    /** Without a cluster, or without the right to see it, the next two are missing. */
    facts?: MapNode;
    shard?: Shard;
    /** Missing if the node has not answered lately. */
    report?: NodeReport;
    /** By the number of the period. */
    history: Map<number, Sample>;
    /** Kept while the node is down. Times are by the clock of the serving node. */
    changes: NodeChange[];
}

interface Shard {
    letter: string;
    rank: number;
    /** The class of its colour. */
    colour: string;
    /** The primary first. */
    members: Member[];
    ranges: SlotRange[];
}

interface Model {
    self: Member;
    cluster?: ClusterReport;
    members: Member[];
    shards: Shard[];
    /** The newest period of which all nodes should have a sample. */
    period: number;
    /** The ids of the nodes whose reports are from the last answer. */
    fresh: Set<string>;
}

/** What the person has chosen. */
interface View {
    /** Missing: the whole cluster. */
    member?: Member;
    /** The period at which the charts are read. Missing: the newest. */
    period?: number;
    /** The bar of the slots' picture that is read. Missing: the tallest. */
    bar?: number;
    bars: number;
    measure: string;
    /** The sort order of the key patterns. */
    order: string;
    /** The sort order of the slow commands. */
    slowOrder: string;
    /** The names of the folds that are open. */
    unfolded: Set<string>;
}

type Level = "good" | "note" | "warning" | "danger";
