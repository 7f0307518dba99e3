extension DirectiveTable {
    static let nginx = DirectiveTable(
        """
        dropped: \(Note.process)
          user pid daemon master_process worker_* events load_module pcre_jit env lock_file timer_resolution thread_pool
          aio* directio sendfile* tcp_nopush tcp_nodelay server_tokens types_hash_* server_names_hash_* variables_hash_*
          map_hash_* proxy_headers_hash_* open_file_cache* output_buffers postpone_output client_body_* client_header_*
          large_client_header_buffers proxy_buffer* proxy_busy_* proxy_temp_* proxy_max_temp_file_size fastcgi_buffer*
          fastcgi_busy_* fastcgi_temp_* uwsgi_temp_path scgi_temp_path zone http2* http3* quic_*
        dropped: \(Note.tls)
          ssl ssl_* proxy_ssl_* grpc_ssl_*
        dropped: \(Note.logging)
          access_log error_log log_* open_log_file_cache rewrite_log limit_req_log_level limit_conn_log_level
        dropped: \(Note.connections)
          keepalive* lingering_* reset_timedout_connection resolver* send_timeout proxy_http_version proxy_send_timeout
          proxy_socket_keepalive proxy_next_upstream* proxy_pass_header proxy_ignore_* chunked_transfer_encoding
          grpc_send_timeout fastcgi_send_timeout fastcgi_keep_conn fastcgi_index fastcgi_split_path_info fastcgi_ignore_*
          fastcgi_pass_header port_in_redirect server_name_in_redirect absolute_redirect underscores_in_headers
          ignore_invalid_headers
        dropped: the gateway has its own content types, validators and compression settings
          types default_type charset* source_charset etag if_modified_since gzip* gunzip brotli* zstd*
        dropped: \(Note.unused)
          upstream root alias index allow deny satisfy auth_basic* auth_request* add_header expires client_max_body_size
          proxy_set_header proxy_hide_header proxy_redirect proxy_connect_timeout proxy_read_timeout proxy_timeout map geo
          proxy_request_buffering grpc_set_header fastcgi_param fastcgi_connect_timeout split_clients
          fastcgi_read_timeout set limit_req_* limit_conn_* proxy_cache_* fastcgi_cache_* proxy_no_cache fastcgi_no_cache
          real_ip_* ssl_preread uwsgi_param
        reported: \(Note.errorPages)
          error_page proxy_intercept_errors fastcgi_intercept_errors
        reported: \(Note.cache)
          proxy_cache fastcgi_cache
        reported: \(Note.responses)
          fastcgi_hide_header more_set_headers more_clear_headers proxy_cookie_*
        reported: \(Note.statistics)
          stub_status
        reported: the gateway lists no directories, and neither changes bodies nor limits their rate
          autoindex* fancyindex* sub_filter* limit_rate* ssi
        reported: no converted `try_files` leads to this location
          location
        unconverted: add an entry to `rateLimits`, and name it in the routes; see docs/traffic/rate-limits.md
          limit_req limit_conn
        unconverted: write a route with `files`; see docs/traffic/files.md
          try_files
        unconverted: \(Note.clientAddress)
          set_real_ip_from
        reported: chains of any length are verified
          ssl_verify_depth proxy_ssl_verify_depth
        unconverted: it refuses connections that the gateway would accept; see docs/security/tls.md
          ssl_reject_handshake ssl_ocsp proxy_ssl_crl grpc_ssl_crl
        unconverted: the gateway does not speak this protocol; let the application serve HTTP
          uwsgi_pass scgi_pass memcached_pass
        unconverted: the gateway runs no scripts; see forward authentication in docs/security/authentication.md
          lua_* js_* perl* access_by_lua* content_by_lua* rewrite_by_lua*
        """)
}
