import Model
import Posix
import State
import TLS

/// The leader's proposals that activate an encryption key and seal all values with it. Confined to the control thread.
struct EncryptionKeyProposer {
    private static let timeout = Nanoseconds.seconds(2)

    private let author: String
    private let propose: AutomaticProposal
    /// The state at the last proposal. The next one waits until that state changes or the proposal may be lost.
    private var pending: (secrets: ReplicatedSecrets, certificates: ReplicatedACMEState, until: Instant)?

    init(author: String, propose: @escaping AutomaticProposal) {
        self.author = author
        self.propose = propose
    }

    mutating func update(
        _ plan: EncryptionKeyPlan, isResealing: Bool, _ state: ClusterState, _ keyring: EncryptionKeyring,
        at now: Instant
    ) {
        guard plan.change != nil || isResealing else { return pending = nil }
        if let pending, now < pending.until, pending.secrets == state.secrets,
            pending.certificates == state.certificates
        {
            return
        }
        pending = (state.secrets, state.certificates, now + Self.timeout)
        guard let change = plan.change ?? resealing(state, keyring) else { return }
        propose(.changeSecrets(SecretChange(change, author: author, at: .now())), Self.timeout) {}
    }

    private func resealing(_ state: ClusterState, _ keyring: EncryptionKeyring) -> SecretChange.Change? {
        do throws(TLSError) {
            let batch = try state.nextResealings(keyring)
            return batch.isEmpty ? nil : .reseal(batch)
        } catch {
            Log.error("secrets: \(error); retrying")
            return nil
        }
    }
}
