import Model
import Posix

extension ClusterState {
    mutating func apply(_ change: SignOutChange) -> StateCommandOutcome {
        // A serial number is at least the time of its sign-out. It then stays unique even after a restore, and shows
        // when the last session that it concerns has expired anyway.
        let (time, latest) = (max(0, change.at.millisecondsSince1970), signOuts.latestSerial)
        let oldest = time - Int64(OIDCSettings.maxSessionLifetime.count / 1_000_000)
        let covered = (change.subject + "/").utf8
        let isWholeProvider = change.subject == change.provider
        var serials = signOuts.serials.filter {
            $0.value >= oldest && !(isWholeProvider && $0.key.utf8.starts(with: covered))
        }
        serials[change.subject] = max(time, latest == .max ? latest : latest + 1)
        guard serials.count <= SignOuts.Limit.entries else {
            return .refused(.tooMany(what: "sign-outs within 30 days", limit: SignOuts.Limit.entries))
        }
        signOuts.serials = serials
        let name = (isWholeProvider ? change.subject + "/*" : change.subject).truncated(
            toBytes: GatewayLimits.nameBytes)
        journal.append(.consumerChanged(name, .signedOut, author: change.author), at: change.at)
        return .applied
    }
}
