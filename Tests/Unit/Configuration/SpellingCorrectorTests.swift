import Configuration
import Testing

@Suite struct SpellingCorrectorTests {
    @Test(arguments: [
        ("weigth", "weight"), ("wieght", "weight"), ("Weight", "weight"), ("weights", "weight"), ("wight", "weight"),
        ("round_robin", "round-robin"), ("algoritm", "algorithm"), ("prt", "port"),
    ])
    func suggestsClosestWord(word: String, expected: String) {
        let known = ["address", "weight", "round-robin", "algorithm", "port", "path"]
        #expect(SpellingCorrector.closest(to: word, among: known) == expected)
    }

    @Test(arguments: ["", "colour", "x", "tcp"]) func suggestsNothingWithoutCloseMatch(word: String) {
        #expect(SpellingCorrector.closest(to: word, among: ["address", "weight", "port"]) == nil)
    }
}
