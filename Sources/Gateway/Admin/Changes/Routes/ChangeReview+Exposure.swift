import Model
import Posix

/// Finds the requests that will pass without a credential or an address that they need now.
extension ChangeReview {
    mutating func judgeExposure(_ change: RouteChange, as requests: NamedRequests, _ context: RouteContext) {
        guard let before = change.choices.old, let after = change.choices.new, after.guardedBy == nil else { return }
        let route: Versions<Route> = Versions(before.guardedBy ?? before.route, after.route)
        if let status = route.new.errorStatus {
            if status >= 500, change.isEdit || context.isRemoval(change) { judgeMaintenance(route, requests, context) }
            return
        }
        if let status = route.old.errorStatus {
            if status < 500 { return judgeLiftedRefusal(route, change, as: requests, context) }
            // A maintenance page protects nothing, whatever rules it has inherited.
            if route.differ(in: \.priority) { return }
        }
        let isEdit: Bool = change.isEdit && before.guardedBy == nil
        guard isEdit || route.new.servesContent,
            let opening = context.access.opening(route.map(\.behavior), isEdit: isEdit)
        else { return }
        if isEdit { return dangers.append(opening.description(for: "\(requests)")) }
        let hint: String =
            before.key.host == .any && after.key.host != .any && !before.route.everyHost && context.isAddition(change)
            ? "; give the protected route `everyHost: true`, or the host a route with these rules" : ""
        let subject: String =
            change.isNamed
            ? "the route \(requests)" : "requests for \(requests) will go to the route \(after.key), which"
        let text: String = "\(subject) lacks the access rules that these requests need now (\(opening.key))\(hint)"
        // Whoever removes a service expects its paths to fall to the route above, which is no more open than before.
        let endsService: Bool =
            context.isRemoval(change) && !context.isAddition(change) && !context.difference.sharesBackends(route)
        report(text, isDanger: opening != .ban && !endsService)
    }

    /// While a maintenance page hides the routes, no request shows what a change does to them. So they are compared without it.
    mutating func judgeExposureBehindMaintenance(_ context: RouteContext) {
        guard let difference = context.difference.withoutMaintenancePages else { return }
        let uncovered: RouteContext = RouteContext(difference, context.forecast)
        var review: ChangeReview = ChangeReview()
        for change in difference.routes {
            review.judgeExposure(change, as: NamedRequests([change.requests]), uncovered)
        }
        review.judgeSecondWaysIn(uncovered)
        review.judgeCompleteness(uncovered)
        dangers += review.dangers
    }

    /// The rules must stay while a route answers with an error, because no later review would see them go.
    private mutating func judgeMaintenance(_ route: Versions<Route>, _ requests: NamedRequests, _ context: RouteContext)
    {
        guard !route.differ(in: \.priority), let opening = context.access.opening(route.map(\.behavior), isEdit: true)
        else { return }
        dangers.append(
            "\(requests) loses its \(opening.key), and would be open once it serves again; keep the rule, or put the "
                + "error into a further route with a priority")
    }

    private mutating func judgeLiftedRefusal(
        _ route: Versions<Route>, _ change: RouteChange, as requests: NamedRequests, _ context: RouteContext
    ) {
        guard let refusal = change.choices.old?.key else { return }
        let isRemoval: Bool = context.isRemoval(change)
        let isWritten: Bool = change.isEdit || context.isAddition(change)
        // Such refusals only say that nothing is there yet.
        let isPlaceholder: Bool =
            refusal.match == .all && (refusal.isWholeSite || route.old.errorStatus == 404 && change.isNamed)
        let opens: Bool =
            route.old.refusesAll && route.new.servesContent && !route.new.admitsOnlyKnownClients
            && !(isWritten && isPlaceholder)
        let text: String =
            isRemoval
            ? "this removes the route that refuses \(requests): its requests will be served"
            : "requests for \(requests) will be served by a route that lacks the access rules which refuse them now"
        if opens || isRemoval && change.wasNamed { report(text, isDanger: opens && !context.isNewSite(change)) }
    }
}
