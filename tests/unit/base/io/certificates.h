/* Certificates for tests, made when they run. certificates_make() fills a new folder with NAME.crt
 * and NAME.key for each of these:
 *
 *   ca         an authority
 *   good       signed by ca, for localhost, with serial number 10; serves as a client, too
 *   second     the same with another key, and serial number 20
 *   expired    the same, but it expired yesterday
 *   early      the same, but it is valid from tomorrow on
 *   misnamed   signed by ca, for other.test
 *   other-ca   another authority
 *   stranger   signed by other-ca, for localhost
 */
#ifndef TARN_TESTS_UNIT_IO_CERTIFICATES_H
#define TARN_TESTS_UNIT_IO_CERTIFICATES_H

#include "base/span.h"
#include "tests/unit/unit.h"

#include <openssl/pem.h>
#include <openssl/x509v3.h>

#define CERTIFICATES_DAY_SECONDS (24L * 60 * 60)
#define CERTIFICATES_PATH_BYTES 128

struct certificates {
    char folder[UNIT_FOLDER_BYTES];
};

struct certificate_plan {
    const char *name;         /* of its files */
    const char *authority;    /* likewise; NULL: it is an authority itself */
    struct span common_name;  /* empty: as `name` */
    const char *alternatives; /* "DNS:localhost,URI:...", or NULL */
    const char *password;     /* of the key, or NULL */
    long serial;
    long days;     /* until it expires; 0 is a year */
    bool is_early; /* it is valid from tomorrow on */
};

struct certificate_path {
    char text[CERTIFICATES_PATH_BYTES];
};

static inline struct certificate_path certificates_path(const struct certificates *all,
                                                        const char *name, const char *ending) {
    struct certificate_path path;
    snprintf(path.text, sizeof(path.text), "%s/%s.%s", all->folder, name, ending);
    return path;
}

static inline BIO *certificates_open(struct certificate_path path, const char *mode) {
    BIO *file = BIO_new_file(path.text, mode);
    ck_assert_msg(file != NULL, "cannot open %s", path.text);
    return file;
}

static inline void certificate_extend(X509 *certificate, int kind, const char *value) {
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, NULL, kind, value);
    ck_assert_int_eq(X509_add_ext(certificate, extension, -1), 1);
    X509_EXTENSION_free(extension);
}

static inline void certificate_sign(const struct certificates *all, X509 *certificate,
                                    const char *authority) {
    BIO *key_file = certificates_open(certificates_path(all, authority, "key"), "r");
    EVP_PKEY *key = PEM_read_bio_PrivateKey(key_file, NULL, NULL, NULL);
    X509_NAME_add_entry_by_txt(X509_get_issuer_name(certificate), "CN", V_ASN1_UTF8STRING,
                               (const unsigned char *)authority, -1, -1, 0);
    ck_assert_int_gt(X509_sign(certificate, key, EVP_sha256()), 0);
    EVP_PKEY_free(key);
    BIO_free(key_file);
}

static inline void certificates_add(const struct certificates *all, struct certificate_plan plan) {
    EVP_PKEY *key = EVP_EC_gen("P-256");
    BIO *file = certificates_open(certificates_path(all, plan.name, "key"), "w");
    PEM_write_bio_PrivateKey(file, key, plan.password == NULL ? NULL : EVP_aes_128_cbc(), NULL, 0,
                             NULL, (void *)plan.password);
    BIO_free(file);
    X509 *certificate = X509_new();
    struct span name = plan.common_name.length != 0 ? plan.common_name : span_of_string(plan.name);
    X509_set_version(certificate, X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(certificate), plan.serial != 0 ? plan.serial : 1);
    X509_gmtime_adj(X509_getm_notBefore(certificate),
                    (plan.is_early ? 1 : -2) * CERTIFICATES_DAY_SECONDS);
    X509_gmtime_adj(X509_getm_notAfter(certificate),
                    (plan.days != 0 ? plan.days : 365) * CERTIFICATES_DAY_SECONDS);
    X509_NAME_add_entry_by_txt(X509_get_subject_name(certificate), "CN", V_ASN1_UTF8STRING,
                               (const unsigned char *)name.bytes, (int)name.length, -1, 0);
    X509_set_pubkey(certificate, key);
    certificate_extend(certificate, NID_basic_constraints,
                       plan.authority == NULL ? "critical,CA:TRUE" : "CA:FALSE");
    if (plan.alternatives != NULL) {
        certificate_extend(certificate, NID_subject_alt_name, plan.alternatives);
    }
    certificate_sign(all, certificate, plan.authority == NULL ? plan.name : plan.authority);
    file = certificates_open(certificates_path(all, plan.name, "crt"), "w");
    PEM_write_bio_X509(file, certificate);
    BIO_free(file);
    X509_free(certificate);
    EVP_PKEY_free(key);
}

static inline struct certificates certificates_make(void) {
    static const struct certificate_plan plans[] = {
        {.name = "ca"},
        {.name = "other-ca"},
        {.name = "good", .authority = "ca", .alternatives = "DNS:localhost", .serial = 0x10},
        {.name = "second", .authority = "ca", .alternatives = "DNS:localhost", .serial = 0x20},
        {.name = "expired", .authority = "ca", .alternatives = "DNS:localhost", .days = -1},
        {.name = "early", .authority = "ca", .alternatives = "DNS:localhost", .is_early = true},
        {.name = "misnamed", .authority = "ca", .alternatives = "DNS:other.test"},
        {.name = "stranger", .authority = "other-ca", .alternatives = "DNS:localhost"},
    };
    struct certificates all;
    unit_folder_make(all.folder);
    for (size_t i = 0; i < UNIT_COUNT(plans); i++) {
        certificates_add(&all, plans[i]);
    }
    return all;
}

static inline void certificates_remove(const struct certificates *all) {
    glob_t found;
    ck_assert_int_eq(glob(certificates_path(all, "*", "*").text, 0, NULL, &found), 0);
    for (size_t i = 0; i < found.gl_pathc; i++) {
        unlink(found.gl_pathv[i]);
    }
    globfree(&found);
    ck_assert_int_eq(rmdir(all->folder), 0);
}

#endif
