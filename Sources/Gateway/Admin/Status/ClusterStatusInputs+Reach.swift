import Model
import Raft
import State

/// The rules about upstreams that are healthy by the cluster's verdict, although that says nothing about their clients.
extension ClusterStatusInputs {
    private typealias Finding = ClusterProblemEvaluator.Finding

    func reachFindings(in status: StatusDocument) -> [ClusterProblemEvaluator.Finding] {
        // An upstream without a usable backend is a problem of its own.
        let serving: [StatusDocument.Upstream] = status.upstreams.filter { upstream in
            upstream.routed && upstream.zeroWeight != true && upstream.backends.contains(where: \.getsRequests)
        }
        return holdersWithoutBackends(of: serving, status) + unreachedSinceStart(serving)
    }

    /// A standby's failed checks may just be the first, so its report waits. The clients of a holder fail either way.
    private func holdersWithoutBackends(of upstreams: [StatusDocument.Upstream], _ status: StatusDocument) -> [Finding]
    {
        // The needs of addresses have their own rule, and only the holders of those addresses must meet them.
        let needed: Set<String> = Set(status.virtualAddresses.flatMap { $0.needs ?? [] })
        let holders: Set<UInt64> = Set(status.virtualAddresses.flatMap(\.allHolders))
        return status.nodes.filter { holders.contains($0.id) }.compactMap { holder in
            let lost: [StatusDocument.Upstream] = upstreams.filter { upstream in
                !needed.contains(upstream.name) && upstream.isDown(on: holder.id)
                    && !servesAsLastResort(upstream.name, on: NodeID(holder.id))
            }
            guard !lost.isEmpty else { return nil }
            return Finding(
                subject: "upstreams of holder \(holder.name)", severity: .outage,
                summary:
                    "the holder \(holder.name) reaches no backend of \(ClusterProblemEvaluator.list(lost.map(\.name)))",
                effect: "its clients get errors until it reaches one, or the addresses move to a node that does",
                command: "gwnode backend list")
        }
    }

    private func servesAsLastResort(_ upstream: String, on id: NodeID) -> Bool {
        guard let serving = vitals(of: id)?.servingLastResorts, !serving.isEmpty else { return false }
        let backends: [Backend] = configuration?.upstreams.first { $0.name == upstream }?.backends ?? []
        return backends.contains {
            serving.contains(BackendFingerprint(BackendKey(upstream: upstream, address: $0.address)))
        }
    }

    /// After a power cut, the stored verdicts date from before it, and checks that time out need seconds to replace them.
    private func unreachedSinceStart(_ upstreams: [StatusDocument.Upstream]) -> [Finding] {
        let gateways: [NodeVitals] = aliveVitals.map(\.report).filter { !$0.isWitness }
        let names: [String] = upstreams.map(\.name).filter { name in
            gateways.allSatisfy { $0.upstreamsUnreachedSinceStart.contains(name.storedUpstreamName) }
        }
        guard !gateways.isEmpty, !names.isEmpty else { return [] }
        return [
            Finding(
                subject: "unreached upstreams", severity: .degraded,
                summary: "no node has reached a backend of \(ClusterProblemEvaluator.list(names)) since its start",
                effect: "their health dates from before the start, and clients fail if they are not back yet",
                command: "gwnode backend list")
        ]
    }
}

extension StatusDocument.Backend {
    fileprivate var getsRequests: Bool { isUsable && selected != false }
}

extension StatusDocument.Upstream {
    /// A busy backend fails checks, but serves clients.
    fileprivate func isDown(on node: UInt64) -> Bool {
        backends.filter(\.getsRequests).allSatisfy { !$0.isBusy && $0.downOn?.contains(node) == true }
    }
}
