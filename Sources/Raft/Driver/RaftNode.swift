import Glibc
import Posix
import Synchronization
import TLS

/// One member of a Raft cluster: the consensus thread together with its storage, its peer connections and the
/// application (`Host`) that runs on that thread.
///
/// Methods may be called from any thread, except that `stop` waits for the consensus thread and must not be called on
/// it. Each completion is called exactly once and must not block. It runs on the consensus thread, or on the caller's
/// if the request cannot be queued.
package final class RaftNode<Host: RaftApplication>: Sendable {
    package typealias ProposalCompletion = @Sendable (Result<Host.Outcome, ProposalError>) -> Void
    package typealias ReadCompletion = @Sendable (Result<LogIndex, LinearizableReadError>) -> Void

    enum Request: Sendable {
        case propose([UInt8], deadline: Instant, ProposalCompletion)
        case read(deadline: Instant, ReadCompletion)
        case perform(@Sendable (Host) -> Void)
        case inspect(@Sendable (Host, RaftCoreStatus, _ unapplied: [LogEntry]) -> Void)
        case publish([UInt8])
        case peerMessage([UInt8], NodeID, requiresTLS: Bool, series: UInt64?)
        case connect([PeerAddress], removed: Set<NodeID>)
        case secure(PeerSecurityUpdate)
        case didWithdrawLease(Term)
        case leaderReleased(NodeID, Term, processGone: Bool)
        case handleBorrowerDeath(NodeID, boot: UInt64)
        case resign
        case makeWay(NodeID)
        case deprioritize(Set<NodeID>)
        case transfer(NodeID?, @Sendable (LeadershipTransferError?) -> Void)
        case change(MembershipChange, @Sendable (MembershipChangeError?) -> Void)
        case requestLongLease
        case recordLapse
        case datagram(RaftMessage, from: NodeID)
        case suspend
        case stop(graceful: Bool)
    }

    private static var requestCapacity: Int { 1 << 14 }

    /// The address on which this node listens for peers, with the port that was actually bound.
    package let listenAddress: SocketAddress
    package let identity: DataDirectoryIdentity
    private let limits: RaftLimits
    private let requests: Mailbox<Request>
    private let isClosed = Atomic(false)
    private let pendingResources: Lock<RaftNodeStartupResources?>
    private let publishedStatus: Lock<RaftStatus?>
    package let latencies = RaftLatencyStats()
    private let thread = Lock<Thread?>(nil)
    /// The descriptors of the data directory lock and the listener, valid while the node runs. A replacement process
    /// can take over with duplicates of them.
    package let descriptors: (lock: Int32, listener: Int32)
    /// Whether the node stopped for an in-place upgrade, and the Raft state for its next process. The consensus thread
    /// sets this as it exits, and `suspend` returns it.
    private let suspension = Lock<(isSuspended: Bool, continuation: RaftResumeState?)>((false, nil))

    /// Locks and reads the data directory, and opens the peer listener. No thread runs until `start` is called.
    package init(_ options: RaftNodeOptions) throws(RaftNodeError) {
        let resources = try RaftNodeStartupResources.open(options)
        listenAddress = resources.listenAddress
        identity = resources.data.directory.identity
        limits = options.limits
        descriptors = (resources.lock.raw, resources.listener.raw)
        publishedStatus = Lock(nil)
        do throws(SystemError) { requests = try Mailbox(capacity: Self.requestCapacity) } catch { throw .system(error) }
        pendingResources = Lock(resources)
    }

    /// Starts the consensus thread, which creates and owns the application that runs on top of Raft (`Host`). `onExit`
    /// is called on that thread once the node has stopped, with the error if it failed.
    package func start(
        makeHost: @escaping @Sendable (RaftNode) -> Host, onExit: @escaping @Sendable (RaftNodeError?) -> Void
    ) throws(RaftNodeError) {
        do throws(SystemError) {
            let started = try Thread(name: "consensus", stackBytes: 4 << 20) { [self] in
                guard let resources = pendingResources.withLock({ $0.take() }) else { return }
                onExit(run(resources, makeHost(self)))
            }
            thread.withLock { $0 = started }
        } catch { throw .system(error) }
    }

    /// Proposes a command, forwarding it to the leader if necessary. The completion is called once the command has been
    /// applied locally.
    ///
    /// To batch several proposals, so that together they cost one message per peer and one sync, pass `isLast: false`.
    /// The consensus thread is then not woken until `flushProposals`.
    package func propose(
        _ command: [UInt8], timeout: Nanoseconds, isLast: Bool = true, completion: @escaping ProposalCompletion
    ) {
        do throws(BinaryDecodingError) { try validate(command) } catch {
            return completion(.failure(.beyondLimit(error)))
        }
        if !post(.propose(command, deadline: Instant.now() + timeout, completion), wakes: isLast) {
            completion(.failure(hasStopped ? .stopping : .overloaded))
        }
    }

    /// Throws if `propose` would reject the command because nodes could not decode it from the log.
    package func validate(_ command: [UInt8]) throws(BinaryDecodingError) {
        guard command.count <= limits.maxProposalBytes else { throw .commandTooLong(limit: limits.maxProposalBytes) }
        try Host.validate(command)
    }

    /// Wakes the consensus thread to process the proposals that were made with `isLast: false`.
    package func flushProposals() { requests.wakeOwner() }

    /// Completes once this node has applied everything that was committed anywhere before the call. Reading the applied
    /// state in the completion is linearizable.
    package func readBarrier(timeout: Nanoseconds, completion: @escaping ReadCompletion) {
        if !post(.read(deadline: Instant.now() + timeout, completion)) {
            completion(.failure(hasStopped ? .stopping : .overloaded))
        }
    }

    /// Runs `body` on the consensus thread. Returns false, without running it, if the queue is full or the node has
    /// stopped.
    @discardableResult
    package func perform(_ body: @escaping @Sendable (Host) -> Void) -> Bool { post(.perform(body)) }

    /// Runs `body` on the consensus thread like `perform`, and also passes it the status and the unapplied log entries.
    package func inspect(_ body: @escaping @Sendable (Host, RaftCoreStatus, _ unapplied: [LogEntry]) -> Void) -> Bool {
        post(.inspect(body))
    }

    /// Sends `info`, at most `PeerFrameBody.maxInfoBytes` long, to every peer. A newer value replaces one that has not
    /// been sent yet.
    package func publish(info: [UInt8]) { post(.publish(info)) }

    /// Sends a message of at most `PeerFrameBody.maxPeerMessageBytes` to the application (`RaftApplication`) on one
    /// peer. Messages arrive in order, but one may be lost along with all that follow it until the nodes reconnect.
    /// With `requiresTLS`, the message is dropped if the connection is not encrypted.
    ///
    /// - Parameter series: Identifies messages of which none may arrive without all earlier ones. A peer has one series
    ///   at a time.
    package func send(peerMessage: [UInt8], to peer: NodeID, requiresTLS: Bool = false, series: UInt64? = nil) {
        post(.peerMessage(peerMessage, peer, requiresTLS: requiresTLS, series: series))
    }

    package func receiveDatagram(_ message: RaftMessage, from sender: NodeID) { post(.datagram(message, from: sender)) }

    /// Replaces the list of peer addresses. A node in `removed` that reconnects is notified of its removal and stops.
    package func connect(to peers: [PeerAddress], removed: Set<NodeID> = []) {
        post(.connect(peers, removed: removed))
    }

    /// Replaces the node's certificate and its policy for peers. Open connections that the policy does not allow are
    /// replaced one at a time. Returns false if the request could not be queued.
    package func secure(with files: NodeCertificateFiles, _ policy: PeerPolicy) throws(TLSError) -> Bool {
        let name = CertificateNodeName(cluster: identity.cluster, node: identity.node.number)
        let certificate = try NodeCertificate(files, name: name, at: .now())
        return post(.secure(PeerSecurityUpdate(certificate: certificate, policy: policy)))
    }

    /// Reports that the application has withdrawn everything tied to the leader lease of `term`, such as virtual
    /// addresses, so that another node can take over without waiting.
    package func didWithdrawLease(_ term: Term) { post(.didWithdrawLease(term)) }

    /// Reports that `node` has withdrawn everything tied to its leader lease of `term`, such as virtual addresses,
    /// according to another process on that node. This brings the next election forward.
    package func handleLeaderRelease(_ term: Term, by node: NodeID, processGone: Bool) {
        post(.leaderReleased(node, term, processGone: processGone))
    }

    /// Reports that the process of `node` with the random ID `boot` is dead, which frees the virtual addresses that
    /// were lent to it.
    package func handleBorrowerDeath(_ node: NodeID, boot: UInt64) { post(.handleBorrowerDeath(node, boot: boot)) }

    /// Steps down as leader, for example because this node has lost its network. Has no effect on a follower, or
    /// if no successor could be elected.
    package func resign() { post(.resign) }

    /// Leads to `RaftApplication.handOver(to:)`, provided that `successor` could be elected.
    package func makeWay(for successor: NodeID) { post(.makeWay(successor)) }

    /// Sets the nodes that should become leader only if no other voter can.
    package func deprioritize(_ nodes: Set<NodeID>) { post(.deprioritize(nodes)) }

    /// Transfers leadership to `target`, or to the most up-to-date voter if `target` is nil. The completion receives
    /// nil once the transfer has started.
    package func transferLeadership(
        to target: NodeID?, completion: @escaping @Sendable (LeadershipTransferError?) -> Void
    ) {
        if !post(.transfer(target, completion)) { completion(.notLeader(leader: nil)) }
    }

    /// Requests a membership change. The completion receives nil once the change has started.
    package func changeMembership(
        _ change: MembershipChange, completion: @escaping @Sendable (MembershipChangeError?) -> Void
    ) {
        if !post(.change(change, completion)) { completion(.notLeader(leader: nil)) }
    }

    /// The status as of the last full iteration of the consensus loop, or nil before the first one. Peers' last contact
    /// times may lag by 250 ms.
    package var status: RaftStatus? { publishedStatus.withLock { $0 } }

    /// Stops the node and waits for its threads to exit. A graceful stop transfers leadership first. Do not call this
    /// on the consensus thread.
    package func stop(graceful: Bool) {
        post(.stop(graceful: graceful))
        thread.withLock { $0.take() }?.join()
        pendingResources.withLock { $0 = nil }
    }

    /// Asks the voters for an extended lease that keeps this node leader during an in-place upgrade.
    /// `status.raft.longLeaseEnd` is set once they have granted it. Has no effect on a follower.
    package func requestLongLease() { post(.requestLongLease) }

    /// Reports that the application could not use the lease in time, so that the leader lengthens it.
    package func recordLapse() { post(.recordLapse) }

    /// Stops the node for an in-place upgrade, without giving up its lease or leadership, and waits until another
    /// process can take over the data directory and the connections.
    ///
    /// - Returns: Whether the node was suspended, as opposed to having failed or stopped, and the state from which the
    ///   next process resumes. If the state is nil, that process must start normally.
    package func suspend() -> (isSuspended: Bool, continuation: RaftResumeState?) {
        post(.suspend)
        thread.withLock { $0.take() }?.join()
        return suspension.withLock { $0 }
    }

    private func run(_ resources: consuming RaftNodeStartupResources, _ host: Host) -> RaftNodeError? {
        let failure: RaftNodeError?
        do throws(RaftNodeError) {
            let loop = try ConsensusLoop(resources, host: host, requests: requests, latencies: latencies) {
                [self] status in
                publishedStatus.withLock { $0 = status }
            }
            failure = loop.run()
            suspension.withLock { $0 = (loop.isSuspending && failure == nil, loop.resumeState) }
        } catch {
            failure = error
        }
        isClosed.store(true, ordering: .sequentiallyConsistent)
        failQueuedRequests()
        return failure
    }

    @discardableResult
    private func post(_ request: Request, wakes: Bool = true) -> Bool {
        guard !hasStopped, wakes ? requests.post(request) : requests.postWithoutWaking(request) else { return false }
        // The consensus loop may have exited since the request was queued. Fail the queued requests here then, so that
        // no completion is lost.
        if hasStopped { failQueuedRequests() }
        return true
    }

    package var hasStopped: Bool { isClosed.load(ordering: .sequentiallyConsistent) }

    private func failQueuedRequests() {
        for request in requests.drain() {
            switch request {
            case .propose(_, _, let completion): completion(.failure(.stopping))
            case .read(_, let completion): completion(.failure(.stopping))
            case .transfer(_, let completion): completion(.notLeader(leader: nil))
            case .change(_, let completion): completion(.notLeader(leader: nil))
            case .perform, .inspect, .publish, .peerMessage, .connect, .secure, .didWithdrawLease,
                .leaderReleased,
                .handleBorrowerDeath,
                .resign, .makeWay,
                .deprioritize, .requestLongLease, .recordLapse, .datagram, .suspend, .stop:
                break
            }
        }
    }
}
