// Runs libFuzzer on the target that GWNODE_FUZZ_TARGET names. `fuzz list` prints the names.
import FuzzTargets
import Glibc
import Posix

@_silgen_name("LLVMFuzzerRunDriver")
func runLibFuzzer(
    _ count: UnsafeMutablePointer<Int32>, _ arguments: UnsafeMutableRawPointer,
    _ test: @convention(c) (UnsafeRawPointer, Int) -> Int32
) -> Int32

/// The target is not an argument, because libFuzzer starts this program again with arguments of its own.
let target = getenv("GWNODE_FUZZ_TARGET").flatMap { FuzzTarget(rawValue: String(cString: $0)) }

/// A debug build links libFuzzer's own `main` too, which needs a function of this name.
@_cdecl("LLVMFuzzerTestOneInput")
public func runTarget(_ bytes: UnsafeRawPointer, _ count: Int) -> Int32 {
    target?.run(Array(UnsafeRawBufferPointer(start: bytes, count: count)))
    return 0
}

if CommandLine.arguments.dropFirst() == ["list"] {
    for target in FuzzTarget.allCases { print(target.rawValue) }
    exit(0)
}
if target == nil {
    Log.error("set GWNODE_FUZZ_TARGET to one of \(FuzzTarget.allCases.map(\.rawValue))")
    exit(2)
}
Log.setLevel(.error)
var (count, arguments) = (CommandLine.argc, CommandLine.unsafeArgv)
exit(runLibFuzzer(&count, &arguments, runTarget))
