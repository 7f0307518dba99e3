/// The exit codes of gwnode. They have the same meaning for every command.
package enum ExitCode: Int32, Sendable {
    /// The command succeeded. For `status`, the cluster is healthy.
    case success = 0
    /// The command failed. For `status`, the cluster is working but degraded.
    case failure = 1
    case noQuorum = 2
    /// No node responded.
    case unreachable = 3
    /// `gwnode run` exited because the node was removed from its cluster, or is a clone of a running one. Restarting
    /// the node does not help.
    case removed = 4
    /// The command line is invalid. This is EX_USAGE from sysexits.h, so that it cannot be mistaken for a cluster
    /// state.
    case usage = 64
}
