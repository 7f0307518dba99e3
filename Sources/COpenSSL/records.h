/* The cryptography of TLS records: AEAD ciphers with tags of 16 bytes, and HMAC. */
#ifndef GWNODE_COPENSSL_RECORDS_H
#define GWNODE_COPENSSL_RECORDS_H

#include <string.h>

#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <openssl/params.h>
#include <openssl/provider.h>
#include <openssl/ssl.h>

typedef void (*gw_message_callback)(int, int, int, const void *, size_t, SSL *, void *);

static inline int gw_aead_set_nonce(EVP_CIPHER_CTX *context, const void *nonce) {
    return EVP_CipherInit_ex2(context, NULL, NULL, nonce, -1, NULL);
}

/* Encrypts or decrypts the input, or takes it as additional data if `output` is NULL. */
static inline int gw_aead_update(EVP_CIPHER_CTX *context, void *output, const void *input, int count) {
    int written;
    return EVP_CipherUpdate(context, output, &written, input, count);
}

static inline int gw_aead_finish(EVP_CIPHER_CTX *context, void *tag) {
    OSSL_PARAM parameters[] = {OSSL_PARAM_octet_string(OSSL_CIPHER_PARAM_AEAD_TAG, tag, 16), OSSL_PARAM_END};
    int written;
    return EVP_EncryptFinal_ex(context, tag, &written) == 1 && EVP_CIPHER_CTX_get_params(context, parameters) == 1;
}

static inline int gw_aead_verify(EVP_CIPHER_CTX *context, const void *tag) {
    OSSL_PARAM parameters[] = {OSSL_PARAM_octet_string(OSSL_CIPHER_PARAM_AEAD_TAG, (void *)tag, 16), OSSL_PARAM_END};
    unsigned char rest[16];
    int written;
    return EVP_CIPHER_CTX_set_params(context, parameters) == 1 && EVP_DecryptFinal_ex(context, rest, &written) == 1;
}

static inline EVP_MAC_CTX *gw_hmac_new(const char *digest) {
    OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, (char *)digest, 0),
        OSSL_PARAM_construct_end(),
    };
    EVP_MAC *algorithm = EVP_MAC_fetch(NULL, "HMAC", NULL);
    EVP_MAC_CTX *context = algorithm ? EVP_MAC_CTX_new(algorithm) : NULL;
    EVP_MAC_free(algorithm);
    if (!context || EVP_MAC_CTX_set_params(context, parameters)) return context;
    EVP_MAC_CTX_free(context);
    return NULL;
}

/* Writes the first `output_count` bytes of the digest. The context keeps its last key, so it gets a public one at the
   end. */
static inline int gw_hmac(
    EVP_MAC_CTX *context, const void *key, size_t key_count, const void *message, size_t count, void *output,
    size_t output_count) {
    static const unsigned char public_key[32];
    unsigned char digest[EVP_MAX_MD_SIZE];
    size_t digest_count;
    if (!context) return 0;
    int succeeded = EVP_MAC_init(context, key, key_count, NULL) && EVP_MAC_update(context, message, count) &&
        EVP_MAC_final(context, digest, &digest_count, sizeof digest) && digest_count >= output_count;
    if (succeeded) memcpy(output, digest, output_count);
    OPENSSL_cleanse(digest, sizeof digest);
    return EVP_MAC_init(context, public_key, sizeof public_key, NULL) && succeeded;
}

#endif
