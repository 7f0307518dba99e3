import Glibc
import Posix
import gwnode

@main enum Main {
    static func main() { exit(withSignalStack { Program.main(programArguments()) }) }
}
