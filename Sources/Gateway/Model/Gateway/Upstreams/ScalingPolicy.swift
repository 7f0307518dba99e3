import Posix

package struct ScalingPolicy: Equatable, Sendable {
    /// The load level that autoscaling aims for.
    package enum Target: Equatable, Sendable {
        /// The target number of concurrent requests per backend, from 1 to 100,000.
        case requests(Int)
        /// The target for the 90th percentile of the response time.
        case latency(Nanoseconds)
    }

    package var target: Target
    /// The minimum number of backends, from 0 to `maxBackends`.
    package var minimum: Int
    /// The maximum number of backends, from `minimum` to `maxBackends`.
    package var maximum: Int
    /// How long the load must need more backends before scaling up. The configuration key is "rise".
    package var scaleUpWindow: Nanoseconds
    /// How long the load must need fewer backends before scaling down. The configuration key is "fall".
    package var scaleDownWindow: Nanoseconds
    /// The minimum time between two scaling decisions. The configuration key is "pause".
    package var cooldown: Nanoseconds

    package init(
        target: Target, minimum: Int = 1, maximum: Int, scaleUpWindow: Nanoseconds = .seconds(3),
        scaleDownWindow: Nanoseconds = .seconds(300), cooldown: Nanoseconds = .seconds(15)
    ) {
        self.target = target
        self.minimum = minimum
        self.maximum = maximum
        self.scaleUpWindow = scaleUpWindow
        self.scaleDownWindow = scaleDownWindow
        self.cooldown = cooldown
    }

    package static let maxBackends = GatewayConfiguration.Limit.backendsPerUpstream
}
