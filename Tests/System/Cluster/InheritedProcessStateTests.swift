import Glibc
import Ports
import Posix
import Testing
import Waiting

extension ClusterTests {
    /// Tests how the program handles the descriptors, signal dispositions and environment that it inherits from its
    /// parent.
    @Suite struct InheritedProcessStateTests {
        @Test func reopensClosedDescriptorsAndResetsIgnoredSignals() throws {
            let address = freeAddress()
            let start = "trap '' CHLD USR1 HUP; exec \"$0\" demo-backend --listen \(address) --name a <&- 2>&-"
            let process = try ChildProcess("/bin/sh", ["-c", start, TestCluster.binary])
            defer {
                process.signal(SIGKILL)
                _ = process.wait()
            }
            try #require(eventually { try? BlockingClient.get(address) }?.status == 200)
            for descriptor in [0, 2] {
                var (opened, null) = (stat(), stat())
                #expect(stat("/proc/\(process.pid)/fd/\(descriptor)", &opened) == 0 && stat("/dev/null", &null) == 0)
                #expect(opened.st_rdev == null.st_rdev)
            }
            let status = String(decoding: try readFile("/proc/\(process.pid)/status", limit: 1 << 16), as: UTF8.self)
            let digits = try #require(status.firstMatch(of: /SigIgn:\s*([0-9a-f]+)/)).output.1
            let ignored = try #require(UInt64(digits, radix: 16))
            func isIgnored(_ signal: Int32) -> Bool { ignored & 1 << (signal - 1) != 0 }
            #expect(!isIgnored(SIGCHLD) && !isIgnored(SIGUSR1))
            #expect(isIgnored(SIGHUP), "as nohup(1) wants it")
        }

        /// Only some kernels count rings as locked memory, so a preloaded library refuses the second worker's.
        @Test func startsIfOnlySomeWorkersGetARing() throws {
            let cluster = try TestCluster(nodes: 1, backends: 1)
            cluster.kill(1, signal: SIGTERM)
            let library = "\(cluster.directory)/preload.so"
            let messages = try output(
                of: """
                    clang -D_GNU_SOURCE -shared -fPIC -x c -o \(library) - <<'END'
                    #include <dlfcn.h>
                    #include <errno.h>
                    #include <sys/syscall.h>
                    long syscall(long number, long a, long b, long c, long d, long e, long f) {
                        static int rings;
                        if (number == SYS_io_uring_setup && rings++ > 0) return errno = ENOMEM, -1;
                        return ((long (*)(long, ...))dlsym(RTLD_NEXT, "syscall"))(number, a, b, c, d, e, f);
                    }
                    END
                    """)
            try #require(access(library, R_OK) == 0, "\(messages)")
            let environment = ["GWNODE_ENGINE=auto", "LD_PRELOAD=\(library)", "ASAN_OPTIONS=verify_asan_link_order=0"]
            try cluster.start(1, through: ["/usr/bin/env"] + environment)
            try cluster.waitUntilServing()
            try cluster.waitUntilAllWorkersRespond("/") { $0.status == 200 }
            #expect(cluster.log(of: 1).contains("falling back to epoll"))
        }

        /// Runs a script with the program as `$0` and an empty directory as `$dir`, and returns what it prints.
        private func output(of script: String) throws -> String {
            let prologue = "dir=$(mktemp -d); trap 'rm -r \"$dir\"' EXIT; "
            let shell = try OutputCapturingProcess(
                "/bin/bash", ["-c", prologue + script, TestCluster.binary], keeping: 4096)
            _ = shell.process.wait()
            shell.read()
            return String(decoding: shell.output, as: UTF8.self)
        }

        @Test func argumentsSurviveAPreloadedLibraryThatCallsSetenv() throws {
            let output = try output(
                of: """
                    clang -shared -fPIC -x c -o "$dir/preload.so" - <<'END' || exit
                    #include <stdlib.h>
                    __attribute__((constructor)) static void start(void) { setenv("PRELOADED", "1", 1); }
                    END
                    LD_PRELOAD="$dir/preload.so" ASAN_OPTIONS=verify_asan_link_order=0 "$0" validate /nonexistent/file
                    """)
            #expect(output.contains("cannot read /nonexistent/file"))
        }

        @Test func onlyTheCommandLineCanNameAPipe() throws {
            let output = try output(
                of: """
                    mkfifo "$dir/pipe"
                    file() { echo "{ listeners: [{ name: 'web', port: 80 }], routes: [], upstreams: [$1] }"; }
                    "$0" validate <(file)
                    timeout 60 "$0" validate <(file "{ name: 'a', backends: [], tls: { authority: '$dir/pipe' } }")
                    "$0" status --admin "unix:$dir/socket" --token-file <(echo short)
                    """)
            for text in ["valid gateway file", "pipe: Not a regular file", "holds no token"] {
                #expect(output.contains(text))
            }
        }
    }
}
