import Admin
import Posix

/// Formats cluster events for `gwnode events`.
package enum EventListFormatter {
    /// A backend that goes down and comes back once, after its first check, is still shown in full.
    private static let maxUnfolded = 3

    /// Returns one line per event, except that many events with one subject are folded into the newest of them.
    package static func lines(_ events: [EventsDocument.Event]) -> [String] {
        let bySubject = Dictionary(grouping: events, by: \.subject)
        return events.compactMap { event in
            let line = "\(printable(event.at))  \(printable(event.text))"
            guard event.subject != nil, let repeats = bySubject[event.subject], repeats.count > maxUnfolded else {
                return line
            }
            guard event.sequence == repeats[repeats.count - 1].sequence else { return nil }
            return "\(line) (\(repeats.count) events since \(printable(repeats[0].at)))"
        }
    }
}
