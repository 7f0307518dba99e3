import Node
import Testing

@Suite struct ServiceEnvironmentTests {
    @Test(arguments: [
        ("A=1", "1"), ("  A = two words \r\n", "two words"), ("A=", ""), ("A=1\nA=2", "2"), ("A=x=y # z", "x=y # z"),
        ("# A=1\n;A=2\nno value\nexport A=3\n1A=4\nA=5", "5"), ("A=' $x \\n\n'", " $x \\n\n"),
        (#"A="\"\$ \n" 'b'"#, #""$ \nb"#), ("A=a\\\nb\\ ", "ab "), ("A=\"a\\\nb\"", "ab"), ("A=it's", "it's"),
        ("A=\"unclosed", "unclosed"), ("A=1\rA=2", "2"), ("A=x\\\r\ny\r\n", "x"),
    ])
    func readsTheSyntaxOfSystemd(text: String, value: String) {
        #expect(ServiceEnvironment(parsing: text).variables == ["A": value])
    }

    @Test func changesRemoveVariablesThatAreGone() {
        let previous = ServiceEnvironment(parsing: "A=1\nB=2")
        #expect(ServiceEnvironment(parsing: "B=3\nC=").changes(since: previous) == ["A", "B=3", "C="])
    }
}
