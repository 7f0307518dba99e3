/* OpenSSL 3 and 4 for Swift. Swift cannot import function-like macros, so this header wraps them in functions. */
#ifndef GWNODE_COPENSSL_SHIM_H
#define GWNODE_COPENSSL_SHIM_H

#include <openssl/bio.h>
#include <openssl/bn.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/param_build.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <openssl/ssl.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <string.h>

typedef const ASN1_STRING *gw_asn1_string_pointer;

static inline int gw_set_minimum_version(SSL_CTX *context, int version) {
    return SSL_CTX_set_min_proto_version(context, version);
}

static inline void gw_disable_resumption(SSL_CTX *context) {
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 0);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
}

static inline int gw_add_to_chain(SSL_CTX *context, X509 *certificate) {
    return (int)SSL_CTX_add1_chain_cert(context, certificate);
}

/* Adds the certificate as a trust anchor, even if it is an intermediate rather than a self-signed root. */
static inline int gw_add_trust_anchor(SSL_CTX *context, X509 *authority) {
    X509_STORE *store = SSL_CTX_get_cert_store(context);
    return X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN) && X509_STORE_add_cert(store, authority);
}

static inline long gw_bio_contents(BIO *bio, const unsigned char **bytes) { return BIO_get_mem_data(bio, (char **)bytes); }

static inline int gw_error_reason(unsigned long error) { return ERR_GET_REASON(error); }

static inline int gw_is_ssl_error(unsigned long error) { return ERR_GET_LIB(error) == ERR_LIB_SSL; }

/* Returns 1 if the error only means that the PEM input has no more objects of the requested type. */
static inline int gw_is_end_of_pem(unsigned long error) {
    return ERR_GET_LIB(error) == ERR_LIB_PEM && ERR_GET_REASON(error) == PEM_R_NO_START_LINE;
}

static inline int gw_public_key_selection(void) { return EVP_PKEY_PUBLIC_KEY; }

static inline EVP_PKEY *gw_generate_key(void) { return EVP_EC_gen("P-256"); }

/* The deprecated SHA256_* calls are used because their OpenSSL 3 replacements fetch the algorithm and allocate on every
   call. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wdeprecated-declarations"
static inline void gw_sha256(const void *bytes, size_t count, void *digest) {
    SHA256_CTX context;
    SHA256_Init(&context);
    SHA256_Update(&context, bytes, count);
    SHA256_Final(digest, &context);
}
static inline void gw_sha256_start(SHA256_CTX *context) { SHA256_Init(context); }
static inline void gw_sha256_update(SHA256_CTX *context, const void *bytes, size_t count) {
    SHA256_Update(context, bytes, count);
}
static inline void gw_sha256_finish(SHA256_CTX *context, unsigned char *digest) { SHA256_Final(digest, context); }
#pragma GCC diagnostic pop

static inline EVP_PKEY *gw_generate_exchange_key(void) { return EVP_PKEY_Q_keygen(NULL, NULL, "X25519"); }

/* Writes the SHA-256 digest of the X25519 secret of `own` and a raw public key, followed by both public keys in ascending
 * order (RFC 7748, section 6.1). Returns 1 on success. */
static inline int gw_derive_shared_key(EVP_PKEY *own, const unsigned char *peer_key, size_t count, unsigned char *digest) {
    unsigned char own_key[32], input[96];
    size_t length = 32, own_length = 32;
    EVP_PKEY *peer = EVP_PKEY_new_raw_public_key(EVP_PKEY_X25519, NULL, peer_key, count);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new(own, NULL);
    int is_derived = peer && context && EVP_PKEY_derive_init(context) == 1 && EVP_PKEY_derive_set_peer(context, peer) == 1
        && EVP_PKEY_derive(context, input, &length) == 1 && EVP_PKEY_get_raw_public_key(own, own_key, &own_length) == 1;
    if (is_derived) {
        int is_own_first = memcmp(own_key, peer_key, 32) < 0;
        memcpy(input + 32, is_own_first ? own_key : peer_key, 32);
        memcpy(input + 64, is_own_first ? peer_key : own_key, 32);
        is_derived = EVP_Digest(input, sizeof input, digest, NULL, EVP_sha256(), NULL) == 1;
    }
    OPENSSL_cleanse(input, sizeof input);
    EVP_PKEY_CTX_free(context);
    EVP_PKEY_free(peer);
    return is_derived;
}

static inline int gw_entry_reason(const X509_REVOKED *entry) {
    ASN1_ENUMERATED *code = X509_REVOKED_get_ext_d2i(entry, NID_crl_reason, NULL, NULL);
    long reason = code ? ASN1_ENUMERATED_get(code) : CRL_REASON_UNSPECIFIED;
    ASN1_ENUMERATED_free(code);
    return reason < 0 || reason > CRL_REASON_AA_COMPROMISE ? CRL_REASON_UNSPECIFIED : (int)reason;
}

/* Writes a digest of the list's issuer and entries, which stays the same when the list is merely renewed. */
static inline void gw_digest_revocations(X509_CRL *list, unsigned char *digest) {
    SHA256_CTX context;
    const unsigned char *issuer;
    size_t length;
    gw_sha256_start(&context);
    if (X509_NAME_get0_der(X509_CRL_get_issuer(list), &issuer, &length)) gw_sha256_update(&context, issuer, length);
    STACK_OF(X509_REVOKED) *entries = X509_CRL_get_REVOKED(list);
    /* OpenSSL would sort the entries in the first handshake, which must not change the digest. */
    sk_X509_REVOKED_sort(entries);
    for (int i = 0; i < sk_X509_REVOKED_num(entries); i++) {
        const ASN1_INTEGER *serial = X509_REVOKED_get0_serialNumber(sk_X509_REVOKED_value(entries, i));
        unsigned char count = (unsigned char)ASN1_STRING_length(serial);
        unsigned char reason = (unsigned char)gw_entry_reason(sk_X509_REVOKED_value(entries, i));
        gw_sha256_update(&context, &reason, 1);
        gw_sha256_update(&context, &count, 1);
        gw_sha256_update(&context, ASN1_STRING_get0_data(serial), (size_t)ASN1_STRING_length(serial));
    }
    gw_sha256_finish(&context, digest);
}

/* Returns 0 if no entry has the serial number, whatever its issuer. The entries must be sorted. */
static inline int gw_may_list_serial(X509_CRL *list, ASN1_INTEGER *serial) {
    X509_REVOKED *wanted = X509_REVOKED_new();
    int may_list = !wanted || !X509_REVOKED_set_serialNumber(wanted, serial) ||
        sk_X509_REVOKED_find(X509_CRL_get_REVOKED(list), wanted) >= 0;
    X509_REVOKED_free(wanted);
    return may_list;
}

/* Returns the reason in the list's entry for a serial number and issuer in DER, or CRL_REASON_NONE without an entry. A
   failure counts as a revocation. */
static inline int gw_revocation_reason(
    X509_CRL *list, const unsigned char *serial_der, long serial_count, const unsigned char *issuer_der, long issuer_count) {
    ASN1_INTEGER *serial = d2i_ASN1_INTEGER(NULL, &serial_der, serial_count);
    int reason = serial ? CRL_REASON_NONE : CRL_REASON_UNSPECIFIED;
    /* Parsing a name is too slow to do it for each open connection. */
    if (serial && gw_may_list_serial(list, serial)) {
        X509_NAME *issuer = d2i_X509_NAME(NULL, &issuer_der, issuer_count);
        X509 *wanted = X509_new();
        X509_REVOKED *entry;
        if (!issuer || !wanted || !X509_set_issuer_name(wanted, issuer) || !X509_set_serialNumber(wanted, serial)) {
            reason = CRL_REASON_UNSPECIFIED;
        } else if (X509_CRL_get0_by_cert(list, &entry, wanted)) {
            reason = gw_entry_reason(entry);
        }
        X509_free(wanted);
        X509_NAME_free(issuer);
    }
    ASN1_INTEGER_free(serial);
    return reason;
}

/* Returns 1 if both lists have the same issuer, and the first has the higher CRL number. */
static inline int gw_is_later_list(const X509_CRL *list, const X509_CRL *other) {
    ASN1_INTEGER *number = X509_CRL_get_ext_d2i(list, NID_crl_number, NULL, NULL);
    ASN1_INTEGER *other_number = X509_CRL_get_ext_d2i(other, NID_crl_number, NULL, NULL);
    int is_later = number && other_number && X509_CRL_cmp(list, other) == 0 && ASN1_INTEGER_cmp(number, other_number) > 0;
    ASN1_INTEGER_free(number);
    ASN1_INTEGER_free(other_number);
    return is_later;
}

/* Returns the certificate at `index`, or NULL past the end. The chain keeps the reference. */
static inline X509 *gw_chain_certificate(const STACK_OF(X509) *chain, int index) {
    return index < sk_X509_num(chain) ? sk_X509_value(chain, index) : NULL;
}

/* Calls `body` with each subjectAltName of a type, which must be GEN_URI, GEN_DNS or GEN_EMAIL. */
static inline void gw_for_each_alt_name(
    X509 *certificate, int type, void (*body)(const unsigned char *, int, void *), void *context) {
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names, i);
        if (name->type != type) continue;
        body(ASN1_STRING_get0_data(name->d.ia5), ASN1_STRING_length(name->d.ia5), context);
    }
    GENERAL_NAMES_free(names);
}

#endif
