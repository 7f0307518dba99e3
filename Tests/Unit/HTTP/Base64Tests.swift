import HTTP
import Testing

@Suite struct Base64Tests {
    /// Uses the test vectors of RFC 4648 section 10, plus inputs for which the two alphabets differ.
    @Test(arguments: [
        ("", "", ""), ("f", "Zg==", "Zg"), ("fo", "Zm8=", "Zm8"), ("foo", "Zm9v", "Zm9v"),
        ("foob", "Zm9vYg==", "Zm9vYg"),
        ("fooba", "Zm9vYmE=", "Zm9vYmE"), ("foobar", "Zm9vYmFy", "Zm9vYmFy"), ("??>>", "Pz8+Pg==", "Pz8-Pg"),
        ("???", "Pz8/", "Pz8_"),
    ])
    func roundTrip(plain: String, standard: String, url: String) {
        let bytes = Array(plain.utf8)
        #expect(Base64.standard.encode(bytes) == standard && Base64.url.encode(bytes) == url)
        #expect(Base64.standard.decode(standard.utf8) == bytes && Base64.url.decode(url.utf8) == bytes)
        #expect(Base64.standard.decode(standard.filter { $0 != "=" }.utf8) == bytes)
    }

    @Test(arguments: ["Z", "Zm9vY", "Zg=", "Zh==", "Zm9=", "Zg===", "=", "==", "Z===", "Zm 9v", "Zm9v\n", "Zm9-", "é"])
    func rejectsInvalidInput(text: String) { #expect(Base64.standard.decode(text.utf8) == nil) }

    @Test(arguments: ["Zg==", "Zh", "Zm9", "Pz8+", "Pz8/", "Pz8-Pg=="])
    func urlAlphabetRejectsPaddingAndStandardCharacters(text: String) { #expect(Base64.url.decode(text.utf8) == nil) }
}
