import HTTP
import Model

/// One path of a route, as it is stored at the node of the `RouteTrie` where that path ends.
struct RouteCandidate {
    /// A test that the trie cannot make: the letter case of a literal segment, or the regex of a parameter.
    enum SegmentTest {
        case any
        case literal(UnsafeRawBufferPointer)
        case regex(UnsafePointer<CompiledRegex>)
    }

    var planIndex: Int32
    var priority: Int16
    var isExact: Bool
    var isCaseSensitive: Bool
    /// Whether `segmentTests` can fail for a path without uppercase letters.
    var alwaysTestsSegments: Bool
    /// Whether the next candidate at this node is equally specific.
    var tiesWithNext = false
    /// The specificity of the host: 0 for any host, the length of a wildcard's suffix, or the maximum for a name.
    var hostRank: Int16 = 0
    /// Orders paths across hosts. The higher value is the more specific path.
    var pathRank: Int32 = 0
    /// Identifies the path as it was configured, before any `BackendPathInterpretation`.
    var configuredPath: Int32
    var segmentTests: UnsafeBufferPointer<SegmentTest>
    var conditions: UnsafePointer<CompiledRouteConditions>?
    /// The `Route.rank` of the conditions.
    var conditionRank: Int

    /// Returns whether the request matches, given that its path has led to this candidate's node.
    @inline(__always)
    func matches(
        _ request: RouteMatchInput, _ fields: borrowing HeaderFieldTable, isWholePath: Bool,
        _ isPreferred: (Int32) -> Bool
    ) -> Bool {
        if isExact, !isWholePath { return false }
        if alwaysTestsSegments || request.mayHaveUppercase, !passesSegmentTests(request) { return false }
        guard let conditions else { return true }
        let mixedResult: Bool? = request.interpretation.contains(.repeatedValues) ? isPreferred(planIndex) : nil
        return conditions.pointee.matches(for: request, fields, mixedResult: mixedResult)
    }

    @inline(never)
    private func passesSegmentTests(_ request: RouteMatchInput) -> Bool {
        let ignoresCase = !isCaseSensitive || request.interpretation.contains(.pathCase)
        var position = 0
        for test in segmentTests {
            let segment = request.path.segment(after: &position)
            switch test {
            case .any: break
            case .literal(let text): if !ignoresCase, !text.equalsExactly(segment) { return false }
            case .regex(let regex): if !regex.pointee.matches(segment, ignoringCase: ignoresCase) { return false }
            }
        }
        return true
    }
}

extension UnsafeRawBufferPointer {
    /// Returns the path segment that follows the slash at `position`, and moves `position` to the end of that segment.
    @inline(__always)
    func segment(after position: inout Int) -> UnsafeRawBufferPointer {
        let start = position &+ 1
        position = start
        while position < count, self[position] != .slash { position &+= 1 }
        return UnsafeRawBufferPointer(start: baseAddress! + start, count: position &- start)
    }
}

/// Comparisons between the candidates of different files, whose `pathRank` and `priority` are unrelated.
extension RouteCandidate {
    /// Returns a positive number if this candidate's path is more specific, and zero if the two are equally specific.
    func comparePath(with other: RouteCandidate) -> Int {
        for index in 0...min(segmentTests.count, other.segmentTests.count) {
            let difference = specificity(at: index) - other.specificity(at: index)
            if difference != 0 { return difference }
        }
        return 0
    }

    /// See `Route.reservesRequests`. Only for a candidate of a route with `everyHost`.
    var reservesRequests: Bool {
        let coversAllPaths: Bool = segmentTests.isEmpty && !isExact && conditions?.pointee.testsPath != true
        return Route.reservesRequests(priority: Int(priority), coversAllPaths: coversAllPaths)
    }

    /// Orders candidates with equally specific paths. The highest wins.
    var precedence: (regexes: Int, conditions: Int, caseSensitive: Int) {
        (segmentTests.count { if case .regex = $0 { true } else { false } }, conditionRank, isCaseSensitive ? 1 : 0)
    }

    private func specificity(at index: Int) -> Int {
        guard index < segmentTests.count else { return isExact ? 1 : 0 }
        return if case .literal = segmentTests[index] { 3 } else { 2 }
    }
}
