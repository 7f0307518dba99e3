import Posix
import Raft

/// Plays the host of each Raft core: carries out the actions in `RaftReady` in the required order.
extension Simulation {
    mutating func start(_ nodeIndex: Int) {
        let id = nodes[nodeIndex].id
        let isInterrupted = isInjectingFaults && chance(plan.startCrashRate)
        if isInjectingFaults, chance(50) { nodes[nodeIndex].disk.loseCommitIndex() }
        let (node, outage) = (nodes[nodeIndex], nodes[nodeIndex].outage?.kind(at: time))
        let readOnly = outage == .failure ? node.disk.startReadOnly(initialMembership: node.initialMembership) : nil
        let start =
            readOnly ?? node.disk.start(initialMembership: node.initialMembership, interrupted: isInterrupted, &random)
        switch start {
        case .started(let recovered):
            coverage[.starts] += 1
            trace.line(at: time, "\(id) starts")
            let isResumed = nodes[nodeIndex].isBeingReplaced
            nodes[nodeIndex].start(recovered, seed: random.next(), at: time)
            let core = nodes[nodeIndex].core
            if core.role == .leader && isResumed {
                coverage[.continuedTerms] += 1
                invariants.recordResumedLeader(of: core.term, at: nodeIndex, boot: nodes[nodeIndex].boot)
            }
            if !recovered.isDurable { coverage[.readOnlyStarts] += 1 }
            if outage != nil { scheduleDiskCheck(nodeIndex) }
            startServing(at: nodeIndex)
            connect(nodeIndex)
            turn(nodeIndex)
        case .interrupted:
            nodes[nodeIndex].isBeingReplaced = false
            nodes[nodeIndex].resumeState = nil
            coverage[.interruptedStarts] += 1
            trace.line(at: time, "\(id) crashes while it starts")
            queue.schedule(.restart(id), at: time + draw(1_000_000...8_000_000))
        case .refused(let error):
            nodes[nodeIndex].isBeingReplaced = false
            coverage[.refusedStarts] += 1
            trace.line(at: time, "\(id) refuses to start: \(error)")
            nodes[nodeIndex].isLost = true
        case .violation(let text):
            invariants.fail("\(id): \(text)")
        }
    }

    mutating func deliver(_ message: RaftMessage, from sender: NodeID, to receiver: NodeID) {
        let nodeIndex = receiver.nodeIndex
        guard nodes[nodeIndex].isUp else { return }
        guard !nodes[nodeIndex].isPaused else {
            nodes[nodeIndex].deferredEvents.append(.deliver(message, from: sender, to: receiver))
            return
        }
        trace.line(at: time, "\(sender) → \(receiver)  \(message.summary)")
        if message.isStepOfLease {
            coverage[.leaseSteps] += 1
            if nodes[nodeIndex].isReleased { invariants.fail("\(receiver) gets a message that 0.4.0 cannot read") }
        }
        comparePaths(of: message, from: sender, at: nodeIndex)
        nodes[nodeIndex].core.step(message, from: sender, at: now(nodeIndex))
        if case .heartbeat(let heartbeat) = message { recordHeardCommit(of: heartbeat, at: nodeIndex) }
        turn(nodeIndex)
    }

    mutating func wake(_ nodeIndex: Int, boot: Int, number: Int) {
        guard nodes[nodeIndex].boot == boot, nodes[nodeIndex].wakeGeneration == number else { return }
        guard nodes[nodeIndex].isRunning else { return }
        compareHeartbeatRound(at: nodeIndex)
        nodes[nodeIndex].core.tick(at: now(nodeIndex))
        turn(nodeIndex, mayDefer: false)
    }

    mutating func finishWrite(_ nodeIndex: Int, boot: Int) {
        guard nodes[nodeIndex].isUp, nodes[nodeIndex].boot == boot else { return }
        guard !nodes[nodeIndex].isPaused else {
            nodes[nodeIndex].deferredEvents.append(.written(nodes[nodeIndex].id, boot: boot))
            return
        }
        guard !nodes[nodeIndex].hasFailed else { return }
        let limit = chance(plan.groupCommitRate) ? Int.max : 1
        do throws(StorageError) {
            switch try nodes[nodeIndex].disk.finish(upTo: limit) {
            case .nothing: break
            case .snapshotStarted:
                let range = plan.writeLatency.lowerBound...4 * plan.writeLatency.upperBound
                let completionTime = time + draw(isInjectingFaults ? range : SimulationPlan.healthyWriteLatency)
                queue.schedule(.snapshotWritten(nodes[nodeIndex].id, boot: boot), at: completionTime)
            case .written(let ticket):
                trace.line(at: time, "\(nodes[nodeIndex].id) wrote ticket \(ticket.number)")
                nodes[nodeIndex].core.didPersist(ticket, at: now(nodeIndex))
                turn(nodeIndex)
            }
        } catch {
            failDisk(nodeIndex, error)
        }
    }

    mutating func finishSnapshot(_ nodeIndex: Int, boot: Int) {
        guard nodes[nodeIndex].isUp, nodes[nodeIndex].boot == boot else { return }
        guard !nodes[nodeIndex].isPaused else {
            nodes[nodeIndex].deferredEvents.append(.snapshotWritten(nodes[nodeIndex].id, boot: boot))
            return
        }
        guard !nodes[nodeIndex].hasFailed else { return }
        do throws(StorageError) {
            guard let snapshot = try nodes[nodeIndex].disk.finishSnapshot() else { return }
            coverage[.snapshotsTaken] += 1
            nodes[nodeIndex].isSnapshotInProgress = false
            trace.line(at: time, "\(nodes[nodeIndex].id) wrote its snapshot \(snapshot.position)")
            nodes[nodeIndex].core.didTakeSnapshot(snapshot, at: now(nodeIndex))
            scheduleWritten(nodeIndex)
            turn(nodeIndex)
        } catch {
            failDisk(nodeIndex, error)
        }
    }

    mutating func detectProcessExit(of dead: NodeID, at nodeIndex: Int, boot: Int) {
        guard nodes[nodeIndex].isRunning, nodes[nodeIndex].boot == boot else { return }
        trace.line(at: time, "\(nodes[nodeIndex].id) takes the process of \(dead) for gone")
        nodes[nodeIndex].core.handleProcessDeath(dead, at: now(nodeIndex))
        turn(nodeIndex)
    }

    mutating func withdrawLease(of term: Term, at nodeIndex: Int, boot: Int) {
        guard nodes[nodeIndex].isRunning, nodes[nodeIndex].boot == boot else { return }
        if nodes[nodeIndex].core.role == .leader { coverage[.transfers] += 1 }
        nodes[nodeIndex].core.didWithdrawLease(term, at: now(nodeIndex))
        turn(nodeIndex)
    }

    func now(_ nodeIndex: Int) -> Instant { nodes[nodeIndex].clock.instant(at: time) }

    /// Processes the core's output after an event and checks the invariants. If `mayDefer` is true, the output may be
    /// left for a later event of the same node, which simulates batching.
    mutating func turn(_ nodeIndex: Int, mayDefer: Bool = true) {
        let isDeferred = mayDefer && chance(plan.batchingRate)
        if isDeferred {
            scheduleWake(nodeIndex, at: time + 200_000)
        } else {
            processReady(nodeIndex)
            scheduleWake(nodeIndex, at: nodes[nodeIndex].clock.time(of: nodes[nodeIndex].core.nextDeadline))
        }
        recordState(nodeIndex)
        invariants.check(nodeIndex, of: nodes, at: time)
        checkElectionAfterRevert(nodeIndex)
        if !isDeferred, invariants.hasOneHistory { serve(at: nodeIndex) }
    }

    mutating func scheduleWake(_ nodeIndex: Int, at deadline: UInt64) {
        nodes[nodeIndex].wakeGeneration += 1
        guard deadline < .max else { return }
        let wake = Event.wake(nodes[nodeIndex].id, boot: nodes[nodeIndex].boot, number: nodes[nodeIndex].wakeGeneration)
        queue.schedule(wake, at: max(deadline, time + 1000))
    }

    mutating func processReady(_ nodeIndex: Int) {
        while case let ready = nodes[nodeIndex].core.ready(), !ready.isEmpty { act(on: ready, at: nodeIndex) }
    }

    private mutating func act(on ready: RaftReady, at nodeIndex: Int) {
        let id = nodes[nodeIndex].id
        if let term = ready.surrenderedLease {
            let event = Event.withdrawLease(term, id, boot: nodes[nodeIndex].boot)
            queue.schedule(event, at: time + draw(1000...4_000_000))
        }
        for outgoing in ready.messages {
            invariants.checkDurableBeforeSending(outgoing, by: nodes[nodeIndex])
            invariants.checkAbstention(outgoing, by: nodes[nodeIndex])
            send(outgoing.message, from: id, to: outgoing.to)
        }
        if let ticket = ready.write {
            write(.write(ticket), at: nodeIndex)
            if isInjectingFaults && ticket.hardState != nil && chance(plan.voteCrashRate) {
                queue.schedule(.crash(id, boot: nodes[nodeIndex].boot, .power), at: time + draw(plan.writeLatency))
            }
        }
        apply(ready.committed, at: nodeIndex)
        if let snapshot = ready.restore {
            coverage[.snapshotsInstalled] += 1
            trace.line(at: time, "\(id) installs \(snapshot.position)")
            nodes[nodeIndex].machine = RegisterMachine(decoding: snapshot.state)
            nodes[nodeIndex].lastDurableChange = snapshot.index
            nodes[nodeIndex].core.didRestore(snapshot, at: now(nodeIndex))
        }
        nodes[nodeIndex].core.recordCommit(through: nodes[nodeIndex].lastDurableChange)
        if let successor = ready.abdication?.successor {
            coverage[.abdications] += 1
            try? nodes[nodeIndex].core.transferLeadership(to: successor, at: now(nodeIndex))
        }
        for event in ready.standingEvents {
            trace.line(at: time, "\(id): \(event)")
            if event == .restoresAllVoters { coverage[.restoredClusters] += 1 }
            if case .defersCampaign = event { coverage[.deferredCampaigns] += 1 }
            if event == .caughtUp { coverage[.catchUps] += 1 }
        }
        completeClientOperations(ready, at: nodeIndex)
        takeSnapshot(nodeIndex)
    }

    private mutating func apply(_ entries: [LogEntry], at nodeIndex: Int) {
        for entry in entries {
            invariants.checkApplied(entry, by: nodes[nodeIndex])
            guard case .command(let proposal, let bytes) = entry.payload else { continue }
            nodes[nodeIndex].machine.apply(RegisterCommand(decoding: bytes))
            if entry.isDurableChange { nodes[nodeIndex].lastDurableChange = entry.index }
            finishWrite(proposal, at: nodeIndex)
        }
        guard let last = entries.last else { return }
        nodes[nodeIndex].core.didApply(through: last.index, at: now(nodeIndex))
    }

    private mutating func takeSnapshot(_ nodeIndex: Int) {
        let applied = nodes[nodeIndex].core.applied
        let threshold = nodes[nodeIndex].snapshotIndex.number + plan.entriesPerSnapshot
        guard !nodes[nodeIndex].core.isBuffering, !nodes[nodeIndex].isSnapshotInProgress, applied.number >= threshold
        else { return }
        nodes[nodeIndex].isSnapshotInProgress = true
        nodes[nodeIndex].snapshotIndex = applied
        write(
            .snapshot(nodes[nodeIndex].core.snapshot(ofAppliedState: nodes[nodeIndex].machine.encoded)), at: nodeIndex)
    }

    private mutating func write(_ job: SimulatedDisk.Job, at nodeIndex: Int) {
        if nodes[nodeIndex].hasFailed { invariants.fail("\(nodes[nodeIndex].id) writes to storage that has failed") }
        nodes[nodeIndex].disk.enqueue(job)
        scheduleWritten(nodeIndex)
    }

    /// Schedules the completion of the job that was queued last on the node's disk.
    private mutating func scheduleWritten(_ nodeIndex: Int) {
        let mayStall = isInjectingFaults && nodes[nodeIndex].diskFreeAt < time + plan.stallDuration.upperBound
        let isStalled = mayStall && chance(plan.stallRate)
        let duration =
            isStalled ? plan.stallDuration : isInjectingFaults ? plan.writeLatency : SimulationPlan.healthyWriteLatency
        // Once this many writes are pending, further ones share a sync, like the disk thread's group commit.
        let isGrouped = nodes[nodeIndex].disk.pending.count >= SimulationPlan.maxUngroupedWrites
        let completionTime = max(time, nodes[nodeIndex].diskFreeAt) + (isGrouped ? 0 : draw(duration))
        nodes[nodeIndex].diskFreeAt = completionTime
        queue.schedule(.written(nodes[nodeIndex].id, boot: nodes[nodeIndex].boot), at: completionTime)
    }

    private mutating func send(_ message: RaftMessage, from sender: NodeID, to receiver: NodeID) {
        guard receiver.nodeIndex < nodes.count, isAdmitted(sender, by: receiver),
            network.delivers(from: sender, to: receiver)
        else { return }
        if isInjectingFaults && chance(plan.lossRate) { return }
        // TCP never duplicates messages, but every message except a forwarded proposal must tolerate duplicates.
        var isProposal = false
        if case .proposal = message { isProposal = true }
        let copies = isInjectingFaults && !isProposal && chance(plan.duplicationRate) ? 2 : 1
        for _ in 0..<copies {
            let isDelayed = isInjectingFaults && chance(plan.longDelayRate)
            let delay = draw(isDelayed ? plan.longDelay : plan.delay)
            queue.schedule(.deliver(message, from: sender, to: receiver), at: time + delay)
        }
    }

    private mutating func recordState(_ nodeIndex: Int) {
        let core = nodes[nodeIndex].core
        trace.addToFingerprint(
            time, UInt64(nodeIndex), core.term.number, core.commit.number, core.last.index.number,
            core.applied.number, core.role == .leader ? 1 : 0)
    }
}
