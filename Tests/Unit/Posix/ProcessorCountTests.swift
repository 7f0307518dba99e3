import Posix
import Testing

@Suite struct ProcessorCountTests {
    @Test func countsTheAffinityMask() {
        let status = "Name:\tgwnode\nCpus_allowed:\t00000001,000000f0\nCpus_allowed_list:\t4-7,32\n"
        #expect(allowedProcessorCount(inStatus: status) == 5)
        #expect(allowedProcessorCount(inStatus: "") == nil)
    }
}
