extension DirectiveTable {
    static let keepalived = DirectiveTable(
        """
        dropped: the nodes elect the holder among themselves, and announce addresses by ARP
          virtual_router_id advert_int authentication auth_hmac unicast_* mcast_* garp_* gna_interval preempt* nopreempt
          state version accept interface router_id lvs_* vrrp_* native_ipv6 promote_secondaries check_unicast_src
          skip_check_adv_addr init_fail dynamic_interfaces default_interface track_src_ip old_unicast_checksum
          v3_checksum_as_v2 down_timer_adverts lower_prio_no_advert higher_prio_send_advert global_tracking
          sync_group_tracking_weight linkbeat_* nftables* log_unknown_vrids vmac_prefix vmac_addr_prefix
          disable_local_igmp
        dropped: \(Note.process)
          user script_user enable_script_security max_auto_priority min_auto_priority_delay debug instance use_pid_dir
          child_wait_time tmp_config_directory config_save_dir process_name* process_monitor_* checker_* bfd_* umask
          random_seed reload_* include_check data_use_instance kernel_rx_buf_size rs_init_notifies use_symlink_paths
          namespace_with_ipsets state_file_location stats_file_location json_* iproute_*
        dropped: \(Note.unused)
          vrrp_script vrrp_track_process vrrp_track_file track_group startup_script_timeout shutdown_script_timeout
        reported: the gateway has no mail, SNMP or D-Bus; see docs/operate/notifications.md
          notification_email* smtp_* no_email_faults no_checker_emails enable_snmp* snmp_socket enable_traps enable_dbus
          dbus_*
        reported: it is left out; after a fault or a stop, `addressHook` does the same as for BACKUP
          notify_fault notify_stop notify_deleted
        reported: it is left out; `addressHook` learns that an address is held or released, see docs/cluster/addresses.md
          notify* vrrp_notify_* lvs_notify_* fifo_write_vrrp_states_on_reload
        reported: it is left out; run it from a systemd unit
          startup_script shutdown_script
        reported: \(Note.virtualMAC)
          use_vmac* vmac_xmit_base use_ipvlan
        reported: a node hands over an address as soon as its interface fails
          dont_track_primary interface_up_down_delays
        reported: a node can take addresses as soon as it has started
          vrrp_startup_delay
        reported: the check decides at once; raise `rise` or `fall` of its upstream for a delay
          delay fork_delay terminate_delay
        reported: the holder accepts packets for its addresses, which strict mode drops unless `accept` is set
          vrrp_strict strict_mode
        unconverted: the holder accepts packets for its addresses; drop them in your firewall
          no_accept
        unconverted: start the service in that namespace or VRF, with `systemctl edit gwnode`
          net_namespace* vrf
        unconverted: LVS is not converted; use a TCP listener, see docs/traffic/tcp.md
          virtual_server* SSL
        unconverted: set them in the program of `addressHook`; see docs/cluster/addresses.md
          virtual_routes virtual_rules
        unconverted: move them to the machine's network configuration
          static_*
        unconverted: \(Note.checkByProgram)
          track_file track_bfd bfd_instance quorum quorum_max param_match full_command
        unconverted: conditions, parameters and sequences are not expanded; write a plain file for each machine
          @* $* ~*
        unconverted: write `include` instead
          includer includem includew includeb includea
        """)
}

extension Note {
    static let virtualMAC = "addresses use the interface's own MAC address, and no interface of their own"
    static let checkByProgram = "let a program check it, and name that in `needs`; see docs/cluster/addresses.md"
    static let otherCommand = "the first machine has another command; adapt the script on this machine"
}
