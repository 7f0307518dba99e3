import Convert
import Testing

struct KeepalivedTests {
    private static let proxy = "listen a\n bind :80\n server a 10.0.0.1:80"

    private func file(
        _ lines: String = "", name: String = "one", address: String = "10.0.0.9", script: String = "killall -0 haproxy"
    ) -> String {
        """
        global_defs { router_id \(name) }
        vrrp_script check { script "\(script)" }
        vrrp_instance a {
            interface eth0
            virtual_ipaddress { \(address) }
            track_script { check }
            \(lines)
        }

        """
    }

    @Test(arguments: [
        ("10.0.0.9/32", #""10.0.0.9", needs"#), ("10.0.0.9/24 dev eth0 scope global", #""10.0.0.9/24", needs"#),
        ("10.0.0.9/24 label eth1:1 dev eth1", #""10.0.0.9/24", interface: "eth1""#),
        ("2001:db8::9/64", #""2001:db8::9/64", needs"#),
    ])
    func anAddressKeepsItsPrefixAndInterface(address: String, expected: String) throws {
        let converted = try Converted(file(address: address))
        #expect(converted.compact.contains(expected))
        #expect(converted.problems.isEmpty)
    }

    @Test(arguments: ["10.0.0.9 10.0.0.8", "10.0.0.9 peer 10.0.0.1", "10.0.0.9/33", "$VIP"])
    func noWordOfAnAddressIsSkipped(address: String) throws {
        #expect(try Converted(file(address: address)).lines(.unconverted).contains(5))
    }

    @Test(arguments: ["no_accept", "@one priority 9", "track_script { check weight 0 reverse }", "track_script check"])
    func aLineThatTheGatewayCannotFollowIsUnconverted(line: String) throws {
        #expect(try Converted(file(line)).lines(.unconverted) == [7])
    }

    @Test func theAddressesOfAGroupMoveTogether() throws {
        let second = "vrrp_instance b {\n interface eth1\n virtual_ipaddress { 10.0.1.9 }\n}\n"
        let group = "vrrp_sync_group g {\n group { a b }\n notify /moved\n}"
        let converted = try Converted(file("state MASTER") + second + group)
        #expect(converted.compact.contains(#"interface: "eth1", needs: ["check"], exclusive: true, prefer: "one""#))
        #expect(converted.everything.contains("/moved GROUP g MASTER"))
        #expect(converted.problems.isEmpty)
    }

    @Test func theAddressPrefersTheMachineWithTheHighestPriority() throws {
        #expect(try Converted(file("priority 90"), file(name: "two")).text.contains(#"prefer: "two""#))
        #expect(try !Converted(file("priority 90"), file("nopreempt", name: "two")).text.contains("prefer"))
        #expect(try Converted(file("priority 255\n nopreempt"), file(name: "two")).text.contains(#"prefer: "one""#))
        #expect(try Converted(file("state MASTER\n nopreempt")).text.contains(#"prefer: "one""#))
    }

    @Test func onlyAPairHoldsAddressesWithoutAQuorum() throws {
        #expect(try Converted(file(), file(name: "two")).text.contains(#"withoutQuorum: "hold""#))
        #expect(try !Converted(file("unicast_peer {\n 10.0.0.2\n 10.0.0.3\n }")).text.contains("withoutQuorum"))
    }

    @Test func aCheckKeepsTheDefaultsOfKeepalived() throws {
        let converted = try Converted(file())
        #expect(converted.compact.contains(#"timeout: "1s", rise: 1, fall: 1"#))
        #expect(converted.compact.contains("exclusive: true"))
        #expect(converted.conversion.nodeFileKeys == [#"checks: { check: { path: "/etc/gwnode/check-check" } },"#])
        #expect(try !Converted(file().replacing("{ check }", with: "{ check weight 2 }")).text.contains("exclusive"))
    }

    @Test func aProcessIsWatchedUnlessItIsTheReplacedProxy() throws {
        let tracking = file().replacing("track_script", with: "track_process")
        for text in [file(), tracking + "vrrp_track_process check { process haproxy }"] {
            let alone = try Converted(text)
            #expect(alone.everything.contains("exec pgrep -x haproxy"))
            #expect(alone.conversion.serviceDropIn == ["[Service]", "ProtectProc=default"])
            let replaced = try Converted(text, Self.proxy)
            #expect(replaced.conversion.isComplete && !replaced.text.contains("needs"))
        }
    }

    @Test func aScriptWithANeutralNameCannotTakeTheAddressFromAllProxies() throws {
        let converted = try Converted(file(script: "/etc/keepalived/check.sh 443"), Self.proxy)
        #expect(converted.everything.contains("what does it test?"))
        #expect(converted.everything.contains("exec /etc/keepalived/check.sh 443"))
        #expect(!converted.text.contains("exclusive"))
    }

    @Test(arguments: ["PASS=4711 /check", "/check 6379 4711", "redis-cli -a 4711", "curl http://localhost/?key=4711"])
    func copiesNoPasswordFromAScript(script: String) throws {
        #expect(try !Converted(file(script: script)).everything.contains("4711"))
    }

    @Test func theHooksOfAllMachinesBecomeOneScript() throws {
        let converted = try Converted(file("notify /all"), file("notify_backup \"/state backup\"", name: "two"))
        #expect(converted.everything.contains(#""held 10.0.0.9" ]; then /all INSTANCE a MASTER 100;"#))
        #expect(converted.everything.contains(#""released 10.0.0.9" ]; then /state backup;"#))
    }

    @Test(arguments: ["`virtualAddress.probe`", "move its files"])
    func saysWhatWouldLeaveAnAddressWithoutAHolder(advice: String) throws {
        let converted = try Converted(
            """
            vrrp_script alive {
                script /root/alive.sh
            }
            vrrp_instance a {
                interface eth1
                virtual_ipaddress {
                    192.0.2.10
                }
                track_script {
                    alive
                }
            }
            """)
        #expect(converted.everything.contains(advice))
    }
}
