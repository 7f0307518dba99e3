import HTTP
import Model
import Posix

extension SchemaField where Value == TunnelClosingDelay? {
    static var closeConnectionsAfter: SchemaField {
        let maximum = Nanoseconds.seconds(86_400)
        let expected = "a duration from 0s to \(durationText(maximum)), or \"never\""
        let delay = Schema<TunnelClosingDelay>.text(expected) { text throws(SchemaValueError) in
            if text == "never" { return .never }
            guard let duration = parseDuration(text), duration <= maximum else {
                throw SchemaValueError(message: "\(quoted(text)) is not a valid delay", hint: "use \(expected)")
            }
            return .after(duration)
        }
        return .optional(
            "closeConnectionsAfter", delay, parts: .allowed,
            "When to close the TCP connections and WebSockets of a backend that is down, disabled or replaced. "
                + "Default: at once, but WebSockets only with the algorithm \"failover\"."
        ).example("\"30s\"")
    }
}

extension Schema where Value == Upstream {
    /// Warns about the settings that have no effect while only one backend is in use.
    var warningAboutFailover: Schema {
        warning(
            unless: { $0.health != nil },
            message: "without health checks, \"failover\" never replaces a failed backend",
            hint: "configure health, or switch with `gwnode backend select`"
        ).warning(
            unless: {
                $0.sticky == nil && $0.slowStart == .zero && $0.backends.allSatisfy { $0.weight == 1 }
                    && $0.kubernetes.allSatisfy { $0.weight == 1 }
            },
            message: "sticky, slowStart and weights have no effect, because \"failover\" uses one backend at a time",
            hint: "remove them, and list the backends in order of preference")
    }
}
