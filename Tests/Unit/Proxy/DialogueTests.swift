import Glibc
import Model
import Posix
import Testing

@testable import GatewayTestKit

/// Runs the dialogues of `Tests/Corpus/http/exchanges.vectors`, in which a client and a backend exchange exact bytes
/// through a real worker.
@Suite struct DialogueTests {
    @Test(arguments: try Dialogue.load("exchanges.vectors"))
    func proxyFollowsDialogue(dialogue: Dialogue) throws {
        let listener = try Socket.listen(on: SocketAddress("127.0.0.1:0")!)
        let gateway = try TestGateway(
            [Socket.localAddress(of: listener.raw)!], retries: 0, clients: ClientPolicy(halfClose: .allow))
        let client = DialogueParty(try gateway.connect())
        var backend: DialogueParty?
        for step in dialogue.steps {
            switch step.party {
            case .client:
                try client.perform(step)
            case .backend:
                if backend == nil || step.action == .accept { backend = try DialogueParty(acceptingFrom: listener.raw) }
                if step.action != .accept { try backend!.perform(step) }
            }
        }
        #expect(!dialogue.steps.isEmpty)
        withExtendedLifetime((listener.raw, gateway, backend)) {}
    }
}

/// One dialogue of a vector file. `Tests/Corpus/http/README.md` describes the format.
struct Dialogue: Sendable, CustomTestStringConvertible {
    enum Party: String { case client, backend }

    enum Action: String {
        case send = ">"
        case head = "<"
        case has, omits, body, chunks, fin, eof, reset, accept
    }

    struct Step {
        var party: Party
        var action: Action
        var text: String
    }

    var name: String
    var steps: [Step] = []

    var testDescription: String { name }

    static func load(_ name: String) throws -> [Dialogue] {
        var dialogues: [Dialogue] = []
        for line in try VectorFile.lines(of: name) where !line.isEmpty && !line.hasPrefix("#") {
            if line.hasPrefix("== ") {
                guard line.contains(" | RFC ") else { throw VectorFile.Malformed(description: "no section: \(line)") }
                dialogues.append(Dialogue(name: String(line.dropFirst(3))))
                continue
            }
            let words = line.split(separator: " ", maxSplits: 2).map(String.init)
            guard words.count >= 2, let party = Party(rawValue: words[0]), let action = Action(rawValue: words[1])
            else {
                throw VectorFile.Malformed(description: "no step: \(line)")
            }
            dialogues[dialogues.count - 1].steps.append(
                Step(party: party, action: action, text: words.count > 2 ? words[2] : ""))
        }
        return dialogues
    }
}

/// The client or backend side of a dialogue.
private final class DialogueParty {
    private let wire: TestSocket
    private var head = ""

    init(_ wire: TestSocket) { self.wire = wire }

    init(acceptingFrom listener: Int32) throws {
        try #require(!Poll.wait(for: listener, until: .now() + .seconds(20)).isEmpty, "the gateway connects")
        wire = TestSocket(accept(listener, nil, nil))
    }

    func perform(_ step: Dialogue.Step) throws {
        switch step.action {
        case .send: try wire.send(try VectorFile.bytes(step.text[...]))
        case .head:
            head = String(decoding: try wire.readBytes(through: "\r\n\r\n"), as: UTF8.self)
            #expect(head.hasPrefix("\(step.text)\r\n"), "in \(head)")
        case .has: #expect(head.contains("\r\n\(step.text)\r\n"), "in \(head)")
        case .omits: #expect(!head.lowercased().contains("\r\n\(step.text.lowercased()):"), "in \(head)")
        case .body:
            let expected = try VectorFile.bytes(step.text[...])
            let found = try wire.readBytes(count: expected.count)
            #expect(found == expected, "\(String(decoding: found, as: UTF8.self))")
        case .chunks:
            let expected = try VectorFile.bytes(step.text[...])
            var found: [UInt8] = []
            // Compare only the data, regardless of how it was split into chunks.
            while found.count < expected.count {
                let line = String(decoding: try wire.readBytes(through: "\r\n").dropLast(2), as: UTF8.self)
                let size = try #require(Int(line, radix: 16))
                try #require(size > 0, "a last chunk after \(found.count) bytes")
                found += try wire.readBytes(count: size + 2).dropLast(2)
            }
            #expect(found == expected, "\(String(decoding: found, as: UTF8.self))")
        case .fin: wire.shutdownWrite()
        case .eof: #expect(try wire.readToEnd() == [])
        case .reset: #expect(throws: TestSocket.TransferError.reset) { try wire.readToEnd() }
        case .accept: preconditionFailure("only a backend accepts")
        }
    }
}
