import Posix

/// When an upstream asks for more backends, or for fewer.
package struct ScalingPolicy: Equatable, Sendable {
    /// How much one backend shall bear.
    package enum Target: Equatable, Sendable {
        /// Requests under way at once, 1…100 000.
        case requests(Int)
        /// Nine of ten responses come within this time.
        case latency(Nanoseconds)
    }

    package var target: Target
    /// 0…`most`.
    package var minimum: Int
    /// `minimum`…`most`.
    package var maximum: Int
    /// For which the load has to ask for more before more are asked for.
    package var rise: Nanoseconds
    /// For which the load has to ask for fewer before fewer are asked for.
    package var fall: Nanoseconds
    /// Between two decisions at least.
    package var pause: Nanoseconds

    package init(
        target: Target, minimum: Int = 1, maximum: Int, rise: Nanoseconds = .seconds(3),
        fall: Nanoseconds = .seconds(300), pause: Nanoseconds = .seconds(15)
    ) {
        self.target = target
        self.minimum = minimum
        self.maximum = maximum
        self.rise = rise
        self.fall = fall
        self.pause = pause
    }

    /// Backends that an upstream may ask for.
    package static let most = GatewayConfiguration.Limit.backendsPerUpstream
}
