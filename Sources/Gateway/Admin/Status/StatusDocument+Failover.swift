import Control
import Model

extension StatusDocument.Backend {
    /// Whether this is a standby of a `failover` upstream that responds to its checks but declines traffic, as the
    /// replica of a database does. That is no problem.
    package var isDecliningStandby: Bool {
        selected == false && !healthy && HealthVerdict(.down, reason: reason).isDeclining
    }
}

extension StatusDocument.Upstream {
    /// Whether this is a `failover` upstream that has usable backends, but uses none of them.
    var lacksSelection: Bool {
        backends.contains(where: \.isUsable) && !backends.contains { $0.isUsable && $0.selected != false }
    }
}
