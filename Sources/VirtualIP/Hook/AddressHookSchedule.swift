import Posix

/// Decides which calls of `addressHook` are due. This is a pure state machine.
///
/// A call is due while an address's state differs from what the hook last heard. A slow hook therefore skips
/// intermediate states, and always ends with the true one.
package struct AddressHookSchedule: Sendable {
    package struct Call: Equatable, Sendable {
        package var address: IPAddress
        package var isHeld: Bool

        package init(_ address: IPAddress, isHeld: Bool) {
            self.address = address
            self.isHeld = isHeld
        }

        package var arguments: [String] { [isHeld ? "held" : "released", "\(address)"] }
    }

    package var configured: [IPAddress] = []
    package var held: [IPAddress] = []
    /// Whether the last call for each address said that it is held. Without an entry, a call is due, because a killed
    /// process may have left the address without one.
    private var reported: [IPAddress: Bool] = [:]
    private var creationTimes: [IPAddress: UInt32] = [:]
    private var addedAgain: Set<IPAddress> = []

    package init() {}

    /// Makes a call due for each held address that was added again, because the kernel has deleted the routes that
    /// used it.
    package mutating func observe(_ present: [InterfaceAddress]) {
        for entry in present where entry.isVirtual {
            let previous = creationTimes.updateValue(entry.createdAt, forKey: entry.address)
            if let previous, previous != entry.createdAt { addedAgain.insert(entry.address) }
        }
    }

    /// The last calls, one on each line, for the new process of an upgrade. Those that must be repeated are left out.
    package var history: String {
        get {
            reported.compactMap { addedAgain.contains($0) ? nil : Call($0, isHeld: $1) }
                .map { $0.arguments.joined(separator: " ") + "\n" }.joined()
        }
        set {
            reported = [:]
            for words in newValue.split(separator: "\n").map({ $0.split(separator: " ") }) where words.count == 2 {
                if let address = IPAddress(String(words[1])) { reported[address] = words[0] == "held" }
            }
        }
    }

    /// Claims come first, because clients may be waiting for what the hook does on the new holder.
    package var due: [Call] {
        let (known, held) = (Set(configured), Set(held))
        let removed = reported.filter { $1 && !known.contains($0) }.keys.sorted { "\($0)" < "\($1)" }
        return self.held.filter { reported[$0] != true || addedAgain.contains($0) }.map { Call($0, isHeld: true) }
            + (configured + removed).filter { !held.contains($0) && reported[$0] != false }.map {
                Call($0, isHeld: false)
            }
    }

    /// Makes the last call for the address due again.
    package mutating func repeatCall(for address: IPAddress) { reported[address] = nil }

    package mutating func record(_ call: Call) {
        addedAgain.remove(call.address)
        if !call.isHeld { creationTimes[call.address] = nil }
        reported[call.address] = call.isHeld || configured.contains(call.address) ? call.isHeld : nil
    }
}
