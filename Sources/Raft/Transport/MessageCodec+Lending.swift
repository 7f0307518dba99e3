import Posix

// These extensions encode the data for lending virtual addresses: the leader's `LoanGrant` in heartbeats and the
// follower's `BorrowerReport` in heartbeat replies.

extension BinaryWriter {
    mutating func write(_ grant: LoanGrant?) {
        write(grant != nil)
        guard let grant else { return }
        write(grant.echo)
        write(grant.resources)
        write(grant.isLong)
    }

    mutating func write(_ report: BorrowerReport?) {
        write(report != nil)
        guard let report else { return }
        write(report.stamp)
        write(report.acceptsLoans)
        write(report.returned)
        write(report.settledGrant)
        write(report.wantsLongGrant)
    }

    private mutating func write(_ stamp: BorrowerTimestamp) {
        write(stamp.boot)
        write(stamp.sentAt.nanoseconds)
    }

    private mutating func write(_ resources: [LendableResource]) {
        write(UInt32(resources.count))
        for resource in resources {
            write(resource.high)
            write(resource.low)
        }
    }
}

extension BinaryReader {
    mutating func readGrant() throws(BinaryDecodingError) -> LoanGrant? {
        guard try readBool("grant") else { return nil }
        return LoanGrant(
            echo: try readBorrowerStamp(), resources: try readResources(), isLong: try readBool("long grant"))
    }

    mutating func readBorrowerReport() throws(BinaryDecodingError) -> BorrowerReport? {
        guard try readBool("borrower report") else { return nil }
        return BorrowerReport(
            stamp: try readBorrowerStamp(), acceptsLoans: try readBool("willingness"), returned: try readResources(),
            settledGrant: try read(upTo: RaftCodingLimits.maxNumber, "a heartbeat round"),
            wantsLongGrant: try readBool("pause"))
    }

    private mutating func readBorrowerStamp() throws(BinaryDecodingError) -> BorrowerTimestamp {
        BorrowerTimestamp(
            boot: try read(UInt64.self),
            sentAt: Instant(nanoseconds: try read(upTo: RaftCodingLimits.maxNumber, "an instant")))
    }

    private mutating func readResources() throws(BinaryDecodingError) -> [LendableResource] {
        let count = Int(try read(UInt32.self))
        guard count <= RaftWireLimits.maxResources else {
            throw .unexpected(at: offset - 4, expected: "at most \(RaftWireLimits.maxResources) resources")
        }
        var resources: [LendableResource] = []
        for _ in 0..<count {
            resources.append(LendableResource(high: try read(UInt64.self), low: try read(UInt64.self)))
        }
        return resources
    }
}
