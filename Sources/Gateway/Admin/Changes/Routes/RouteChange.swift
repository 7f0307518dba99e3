import Model

/// Some requests that the router sends to another route after a change, or to another version of their route.
package struct RouteChange: Sendable {
    package let choices: Versions<RouteFinder.Choice?>
    /// The requests that both routes match. Those among them that a third route wins are not meant.
    package let requests: RouteKey
    /// One of the requests, and the listener at which it arrives.
    package let sample: SampleRequest
    package let listener: Versions<String>

    /// Returns nil if the request is handled as before.
    init?(_ choices: Versions<RouteFinder.Choice?>, of sample: SampleRequest, on listener: Versions<String>) {
        guard let key = choices.old?.key ?? choices.new?.key,
            choices.differ(in: { choice in choice?.route })
                || choices.differ(in: { choice in choice?.guardedBy == nil })
        else { return nil }
        self.choices = choices
        requests = choices.new.map { new in key.intersection(new.key) } ?? key
        self.sample = sample
        self.listener = listener
    }

    package var old: Route? { choices.old?.route }
    package var new: Route? { choices.new?.route }

    /// Whether `old` names exactly these requests, instead of catching them with a wider host or path.
    var wasNamed: Bool { choices.old?.key == requests }
    var isNamed: Bool { choices.new?.key == requests }
    /// Whether the requests keep their route, or get one that is written for the same requests.
    var isEdit: Bool { wasNamed && isNamed }
}
