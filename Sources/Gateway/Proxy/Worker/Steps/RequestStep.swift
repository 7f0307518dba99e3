/// One of the steps that decide whether a request goes to a backend, with the route's policy for it.
enum RequestStep {
    /// The `RequestChecks`, which apply on every route.
    case checks
    case addresses(UnsafePointer<RouteAddressRules>)
    case clientSubjects(UnsafePointer<ClientSubjectRules>)
    /// The route's rate limits with an index below `end` that the request has not passed yet.
    case rateLimits(UnsafePointer<CompiledRateLimits>, end: Int)
    case preflight(UnsafePointer<CompiledCORSPolicy>)
    case authentication(UnsafePointer<RouteAuthRules>)
    case responseSource(UnsafePointer<ResponseSource>)
    case cacheLookup(UnsafePointer<CompiledCachePolicy>)
    case cacheInvalidation
    /// The limit on connections per address, for a request from a trusted proxy.
    case connectionLimit
}

/// Carries out steps: `Worker` for a client's request, and `RequestRoutingExplainer` for `gwnode explain`.
protocol RequestStepRunner: ~Copyable {
    /// The runner's state of one request.
    associatedtype Subject

    mutating func run(_ step: RequestStep, _ parsed: ParsedRequest, _ subject: Subject) -> StepResult
}

extension RequestStepRunner where Self: ~Copyable {
    /// Runs the steps in order, until one of them responds or suspends the request. For security, the order is the same
    /// for all routes: no content is served, whether fixed, cached or from a backend, before access has been granted.
    ///
    /// Each step is a constant here rather than an element of an array, so that inlining removes the runner's `switch`.
    ///
    /// - Parameter plan: The route's compiled policies, or nil if the route only names an upstream.
    @inline(__always)
    mutating func runSteps(_ parsed: ParsedRequest, _ subject: Subject, _ plan: UnsafePointer<RoutePlan>?) -> StepResult
    {
        var result = run(.checks, parsed, subject)
        if let plan {
            if result.isNext, let rules = plan.pointee.addresses { result = run(.addresses(rules), parsed, subject) }
            if result.isNext, let rules = plan.pointee.clientSubjects {
                result = run(.clientSubjects(rules), parsed, subject)
            }
            // Browsers send a preflight without credentials, and show its 429 to the page only as a network error.
            if result.isNext, let cors = plan.pointee.cors { result = run(.preflight(cors), parsed, subject) }
            // Limits by address come before authentication, so that they also slow down guessing. The others follow it.
            if result.isNext, let limits = plan.pointee.limits {
                result = run(.rateLimits(limits, end: limits.pointee.addressRuleCount), parsed, subject)
            }
            if result.isNext, let rules = plan.pointee.access { result = run(.authentication(rules), parsed, subject) }
            if result.isNext, let limits = plan.pointee.limits {
                result = run(.rateLimits(limits, end: limits.pointee.rules.count), parsed, subject)
            }
            if result.isNext, let source = plan.pointee.responseSource {
                result = run(.responseSource(source), parsed, subject)
            }
            if result.isNext, let rules = plan.pointee.cache { result = run(.cacheLookup(rules), parsed, subject) }
        }
        if result.isNext { result = run(.cacheInvalidation, parsed, subject) }
        return result.isNext ? run(.connectionLimit, parsed, subject) : result
    }
}
