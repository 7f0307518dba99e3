/* TLS for many connections on one thread. The connections share one BIO, which reads from and writes to buffers that
   the thread owns. */
#ifndef GWNODE_COPENSSL_WIRE_H
#define GWNODE_COPENSSL_WIRE_H

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <openssl/bio.h>
#include <openssl/core_names.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/params.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

/* The buffers of the shared BIO: received ciphertext that OpenSSL has not read yet, and ciphertext to be sent. */
typedef struct {
    const unsigned char *input;
    size_t input_count;
    unsigned char *output;
    size_t output_count;
    size_t output_capacity;
} gw_bio_buffers;

static int gw_shared_bio_read(BIO *bio, char *target, size_t capacity, size_t *bytes_read) {
    gw_bio_buffers *state = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    if (state->input_count == 0) {
        *bytes_read = 0;
        BIO_set_retry_read(bio);
        return 0;
    }
    *bytes_read = capacity < state->input_count ? capacity : state->input_count;
    memcpy(target, state->input, *bytes_read);
    state->input += *bytes_read;
    state->input_count -= *bytes_read;
    return 1;
}

static int gw_shared_bio_write(BIO *bio, const char *bytes, size_t count, size_t *written) {
    gw_bio_buffers *state = BIO_get_data(bio);
    BIO_clear_retry_flags(bio);
    *written = 0;
    if (count > state->output_capacity - state->output_count) return 0;
    memcpy(state->output + state->output_count, bytes, count);
    state->output_count += count;
    *written = count;
    return 1;
}

static long gw_shared_bio_control(BIO *bio, int command, long number, void *pointer) {
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH;
}

static inline BIO_METHOD *gw_shared_bio_method(void) {
    BIO_METHOD *method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "gwnode shared");
    if (!method) return NULL;
    BIO_meth_set_read_ex(method, gw_shared_bio_read);
    BIO_meth_set_write_ex(method, gw_shared_bio_write);
    BIO_meth_set_ctrl(method, gw_shared_bio_control);
    return method;
}

static inline BIO *gw_shared_bio_new(BIO_METHOD *method, gw_bio_buffers *state) {
    BIO *bio = BIO_new(method);
    if (!bio) return NULL;
    BIO_set_data(bio, state);
    BIO_set_init(bio, 1);
    return bio;
}

/* Creates an SSL object that reads and writes through the shared BIO. */
static inline SSL *gw_ssl_new(SSL_CTX *context, BIO *bio) {
    SSL *ssl = SSL_new(context);
    if (!ssl) return NULL;
    BIO_up_ref(bio);
    SSL_set_bio(ssl, bio, bio);
    return ssl;
}

typedef int (*gw_sni_callback)(SSL *, int *, void *);

static inline void gw_set_sni_callback(SSL_CTX *context, gw_sni_callback callback, void *argument) {
    SSL_CTX_set_tlsext_servername_callback(context, callback);
    SSL_CTX_set_tlsext_servername_arg(context, argument);
}

static inline int gw_set_groups(SSL_CTX *context, const char *groups) {
    return (int)SSL_CTX_set1_groups_list(context, groups);
}

/* Configures a server context. Idle connections release their buffers. There is no server-side session cache: each
   client gets one session ticket, because most clients open one connection or reuse the ticket. */
static inline void gw_prepare_server(SSL_CTX *context) {
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 1);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
}

/* Selects ciphers in the server's order. ChaCha20 still wins if the client lists it first, as those without AES
   instructions do. */
static inline void gw_prefer_own_ciphers(SSL_CTX *context) {
    SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE | SSL_OP_PRIORITIZE_CHACHA);
}

/* Looks up the issuers of the context's certificate among its trust anchors, and stores whatever part of the chain it
   finds. For a certificate without a stored chain, OpenSSL repeats this in every handshake, and verifies the result. */
static inline void gw_store_chain(SSL_CTX *context) {
    SSL_CTX_build_cert_chain(context, SSL_BUILD_CHAIN_FLAG_IGNORE_ERROR);
    ERR_clear_error();
}

static inline void gw_disable_tickets(SSL_CTX *context) {
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
}

/* Configures a client context. OpenSSL's session cache is off because the caller stores the sessions. */
static inline void gw_prepare_client(SSL_CTX *context) {
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
}

static inline int gw_set_server_name(SSL *ssl, const char *name) {
    return (int)SSL_set_tlsext_host_name(ssl, name);
}

/* Returns the certificate at `index` in the chain that the server presented (0 is the leaf), or NULL past the end. The
   caller owns a reference. */
static inline X509 *gw_peer_certificate(const SSL *ssl, int index) {
    STACK_OF(X509) *chain = SSL_get_peer_cert_chain(ssl);
    if (index >= sk_X509_num(chain)) return NULL;
    X509 *certificate = sk_X509_value(chain, index);
    X509_up_ref(certificate);
    return certificate;
}

/* Returns the certificate at `index` in the peer's verified chain, which runs from the leaf to the trust anchor.
   Returns NULL past the end, or if the session was resumed. The caller owns a reference. */
static inline X509 *gw_verified_certificate(const SSL *ssl, int index) {
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    if (index >= sk_X509_num(chain)) return NULL;
    X509 *certificate = sk_X509_value(chain, index);
    X509_up_ref(certificate);
    return certificate;
}

/* Offers a session for resumption, unless a certificate in the server's chain has expired since. A resumed handshake
   does not verify the chain again. */
static inline void gw_offer_session(SSL *ssl, SSL_SESSION *session) {
    if (!SSL_set_session(ssl, session)) return;
    STACK_OF(X509) *chain = SSL_get_peer_cert_chain(ssl);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (ASN1_TIME_cmp_time_t(X509_get0_notAfter(sk_X509_value(chain, i)), time(NULL)) >= 0) continue;
        SSL_set_session(ssl, NULL);
        return;
    }
}

/* Frees the SSL object and keeps its session resumable. OpenSSL would otherwise invalidate the session of a connection
   that ends without close_notify. */
static inline void gw_free_keeping_session(SSL *ssl) {
    SSL_set_shutdown(ssl, SSL_SENT_SHUTDOWN | SSL_RECEIVED_SHUTDOWN);
    SSL_free(ssl);
}

static inline int gw_init_ticket_cipher(
    EVP_CIPHER_CTX *cipher, EVP_MAC_CTX *mac, const EVP_CIPHER *algorithm, const unsigned char *key,
    const unsigned char *mac_key, size_t mac_key_count, const unsigned char *iv, int encrypts) {
    OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_octet_string(OSSL_MAC_PARAM_KEY, (void *)mac_key, mac_key_count),
        OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, (char *)"SHA256", 0),
        OSSL_PARAM_construct_end(),
    };
    if (!EVP_MAC_CTX_set_params(mac, parameters)) return 0;
    return EVP_CipherInit_ex2(cipher, algorithm, key, iv, encrypts, NULL);
}

/* The size of the pre-shared key with which both peers authenticate instead of certificates (RFC 8446, section 2.2). */
#define GW_PSK_BYTES 32

static unsigned gw_copy_psk(SSL *ssl, unsigned char *secret, unsigned capacity) {
    const void *key = SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl));
    if (!key || capacity < GW_PSK_BYTES) return 0;
    memcpy(secret, key, GW_PSK_BYTES);
    return GW_PSK_BYTES;
}

static unsigned gw_psk_client_callback(
    SSL *ssl, const char *hint, char *identity, unsigned identity_capacity, unsigned char *secret, unsigned capacity) {
    (void)hint;
    if (identity_capacity < 2) return 0;
    memcpy(identity, "n", 2);
    return gw_copy_psk(ssl, secret, capacity);
}

static unsigned gw_psk_server_callback(SSL *ssl, const char *identity, unsigned char *secret, unsigned capacity) {
    (void)identity;
    return gw_copy_psk(ssl, secret, capacity);
}

/* Enables TLS 1.3 with a pre-shared key. `secret` is not copied and must outlive the context. The cipher suite is fixed
   because OpenSSL uses keys from these callbacks with SHA-256. */
static inline int gw_set_psk(SSL_CTX *context, void *secret) {
    SSL_CTX_set_psk_client_callback(context, gw_psk_client_callback);
    SSL_CTX_set_psk_server_callback(context, gw_psk_server_callback);
    return SSL_CTX_set_app_data(context, secret) && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) &&
        SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256");
}

/* The maximum length of a client certificate's subject that can be forwarded. */
#define GW_MAX_SUBJECT_BYTES 1024

/* Writes a name in RFC 4514 format, in ASCII. Returns 1 on success. */
static inline int gw_print_name(BIO *text, const X509_NAME *name) {
    return X509_NAME_print_ex(text, name, 0, XN_FLAG_RFC2253) >= 0;
}

/* Returns a memory BIO with the certificate's subject, or NULL if allocation fails. */
static inline BIO *gw_print_subject(X509 *certificate) {
    BIO *text = BIO_new(BIO_s_mem());
    if (!text || gw_print_name(text, X509_get_subject_name(certificate))) return text;
    BIO_free(text);
    return NULL;
}

/* A verify callback that rejects a leaf certificate whose subject is too long to forward, because two truncated
   subjects could be identical. */
static int gw_check_subject(int preverified, X509_STORE_CTX *verification) {
    if (!preverified || X509_STORE_CTX_get_error_depth(verification) != 0) return preverified;
    BIO *text = gw_print_subject(X509_STORE_CTX_get_current_cert(verification));
    int fits = text && BIO_pending(text) <= GW_MAX_SUBJECT_BYTES;
    BIO_free(text);
    if (!fits) X509_STORE_CTX_set_error(verification, X509_V_ERR_APPLICATION_VERIFICATION);
    return fits;
}

/* The maximum size of a client's certificate, and of its intermediate certificates together, that can be forwarded. */
#define GW_MAX_CERTIFICATE_BYTES 6144

/* Writes the intermediate certificates of the chain that this handshake has verified, in DER. Returns their length, or 0
   if it exceeds GW_MAX_CERTIFICATE_BYTES. */
static inline size_t gw_verified_intermediates(const SSL *ssl, unsigned char *der) {
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    unsigned char *end = der;
    for (int i = 1; i < sk_X509_num(chain); i++) {
        X509 *certificate = sk_X509_value(chain, i);
        if (X509_self_signed(certificate, 0) == 1) continue;
        if (i2d_X509(certificate, NULL) > der + GW_MAX_CERTIFICATE_BYTES - end) return 0;
        i2d_X509(certificate, &end);
    }
    return (size_t)(end - der);
}

static inline void gw_verify_clients(SSL_CTX *context, int mode) {
    SSL_CTX_set_verify(context, mode, gw_check_subject);
}

/* Adds the CA to the list of acceptable issuers that the server sends in its CertificateRequest. */
static inline int gw_add_client_ca(SSL_CTX *context, X509 *authority) {
    return SSL_CTX_add_client_CA(context, authority);
}

/* Calls `body` with each DNS name in the certificate's subjectAltName extension, or with the common name if there are
   none. */
static inline void gw_for_each_dns_name(X509 *certificate, void (*body)(const unsigned char *, int, void *), void *context) {
    int found = 0;
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type != GEN_DNS) continue;
        found = 1;
        body(ASN1_STRING_get0_data(name->d.dNSName), ASN1_STRING_length(name->d.dNSName), context);
    }
    GENERAL_NAMES_free(names);
    if (found) return;
    const X509_NAME *subject = X509_get_subject_name(certificate);
    int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (index < 0) return;
    const ASN1_STRING *text = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index));
    body(ASN1_STRING_get0_data(text), ASN1_STRING_length(text), context);
}

#endif
