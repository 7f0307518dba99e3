extension DirectiveTable {
    /// `NginxTuning` comes first, and takes the values for which a row would be wrong.
    static let nginx = DirectiveTable(
        """
        dropped: \(Note.process)
          user pid daemon master_process worker_* working_directory events load_module pcre_jit env lock_file debug_points
          timer_resolution thread_pool google_perftools_profiles aio* directio* sendfile* read_ahead tcp_nopush tcp_nodelay
          send_lowat server_tokens types_hash_* server_names_hash_* variables_hash_* map_hash_* referer_hash_* zone slice
          proxy_headers_hash_* open_file_cache* output_buffers postpone_* connection_pool_size request_pool_size
          client_body_buffer_size client_body_in_* client_body_temp_path subrequest_output_buffer_size preread_buffer_size
          proxy_buffers proxy_busy_* proxy_temp_* proxy_max_temp_file_size proxy_send_lowat fastcgi_buffers fastcgi_busy_*
          fastcgi_temp_* fastcgi_max_temp_file_size fastcgi_send_lowat http2* http3* quic_* spdy_* msie_padding
        dropped: \(Note.tls)
          ssl ssl_* proxy_ssl proxy_ssl_* grpc_ssl_*
        dropped: \(Note.logging)
          access_log error_log log_* open_log_file_cache rewrite_log limit_req_log_level limit_conn_log_level
          uninitialized_variable_warn
        dropped: \(Note.connections)
          keepalive* lingering_* reset_timedout_connection resolver* proxy_http_version proxy_socket_keepalive
          fastcgi_socket_keepalive grpc_socket_keepalive fastcgi_keep_conn chunked_transfer_encoding proxy_half_close
          port_in_redirect server_name_in_redirect absolute_redirect underscores_in_headers
        dropped: \(Note.clientTimeouts)
          client_header_timeout client_body_timeout send_timeout keepalive_timeout preread_timeout proxy_protocol_timeout
          ssl_handshake_timeout
        dropped: the gateway has its own content types, validators and compression settings
          types default_type charset* source_charset override_charset if_modified_since max_ranges gzip* brotli* zstd*
        dropped: \(Note.unused)
          upstream root alias index allow deny satisfy auth_basic* auth_request* add_header expires client_max_body_size
          map geo geoip* split_clients set limit_req* limit_conn* set_real_ip_from real_ip_* ssl_preread more_set_headers
          more_clear_headers error_page recursive_error_pages autoindex* disable_symlinks break fancyindex_* sub_filter_*
          ssi_* mp4_* userid_* image_filter_* addition_types gunzip_buffers limit_rate_after mirror_request_body dav_access
          create_full_put_path min_delete_depth ancient_browser* modern_browser* uwsgi_* scgi_* memcached_*
          proxy_set_header proxy_hide_header proxy_pass_header proxy_redirect proxy_cookie_* proxy_connect_timeout
          proxy_read_timeout proxy_send_timeout proxy_timeout proxy_buffering proxy_request_buffering proxy_next_upstream*
          proxy_cache* proxy_no_cache proxy_ignore_headers proxy_intercept_errors proxy_store_access proxy_protocol
          proxy_requests proxy_responses
          grpc_set_header grpc_hide_header grpc_pass_header grpc_connect_timeout grpc_read_timeout grpc_send_timeout
          grpc_next_upstream* grpc_ignore_headers grpc_intercept_errors
          fastcgi_param fastcgi_index fastcgi_split_path_info fastcgi_hide_header fastcgi_pass_header fastcgi_buffering
          fastcgi_connect_timeout fastcgi_read_timeout fastcgi_send_timeout fastcgi_request_buffering fastcgi_next_upstream*
          fastcgi_cache_* fastcgi_no_cache fastcgi_ignore_headers fastcgi_intercept_errors fastcgi_store_access
        reported: \(Note.cache)
          fastcgi_cache proxy_store fastcgi_store
        reported: \(Note.responses)
          add_trailer userid
        reported: \(Note.statistics)
          stub_status status_zone vhost_traffic_status*
        reported: the gateway lists no directories
          fancyindex
        reported: the gateway does not limit the rate of transfers
          limit_rate proxy_limit_rate fastcgi_limit_rate proxy_upload_rate proxy_download_rate
        reported: clients get files and the responses of backends as they are
          gunzip mp4 flv pagespeed msie_refresh proxy_force_ranges fastcgi_force_ranges fastcgi_catch_stderr
        reported: files always have an ETag
          etag
        reported: if a client leaves, its request is cancelled at the backend
          proxy_ignore_client_abort fastcgi_ignore_client_abort
        reported: a request gets 400 if the name of a header is not a token
          ignore_invalid_headers
        reported: routes treat `//` as `/`, although backends get the path as it was sent
          merge_slashes
        reported: refusals are not delayed; add `rateLimits` against the guessing of passwords
          auth_delay
        reported: the gateway pushes nothing, so clients request these resources themselves
          http2_push http2_push_preload
        reported: the gateway staples no OCSP responses, so its certificates must not have Must-Staple
          ssl_stapling
        reported: the gateway needs keys without a passphrase; decrypt them with `openssl pkey`
          ssl_password_file proxy_ssl_password_file grpc_ssl_password_file
        reported: chains of any length are verified
          ssl_verify_depth proxy_ssl_verify_depth grpc_ssl_verify_depth
        reported: no converted `try_files` leads to this location
          location
        unconverted: write a route with `files`; see docs/traffic/files.md
          try_files random_index empty_gif
        unconverted: the gateway does not change bodies; let the application do it
          sub_filter subs_filter* ssi add_before_body add_after_body image_filter xslt_* xml_entities
        unconverted: backends get the client's method, headers and body; see `requestHeaders` in docs/traffic/rewriting.md
          proxy_method proxy_set_body proxy_pass_request_* fastcgi_pass_request_* more_set_input_headers
          more_clear_input_headers
        unconverted: backends see the node's address; see `sourceAddress` and `proxyProtocol` of upstreams
          proxy_bind fastcgi_bind grpc_bind
        unconverted: add `mirror` to the route; see docs/traffic/load-balancing.md
          mirror post_action
        unconverted: add `health` to the upstream; see docs/traffic/health-checks.md
          health_check* match check check_*
        unconverted: \(Note.hashing)
          sticky* least_time fair
        unconverted: test Referer with `match.headers`; see docs/traffic/routes.md
          valid_referers
        unconverted: it refuses requests that the gateway would admit; see docs/security/authentication.md
          secure_link* auth_jwt* auth_pam* auth_ldap* modsecurity
        unconverted: it refuses connections that the gateway would accept; see docs/security/tls.md
          ssl_ocsp proxy_ssl_crl grpc_ssl_crl
        unconverted: the gateway does not speak this protocol; let the application serve HTTP
          uwsgi_pass scgi_pass memcached_pass passenger_* dav_methods dav_ext_*
        unconverted: the gateway can only forward this protocol as TCP; see docs/traffic/tcp.md
          mail rtmp
        unconverted: the gateway runs no scripts; see forward authentication in docs/security/authentication.md
          lua_* js_* perl* access_by_lua* content_by_lua* rewrite_by_lua*
        """)
}
