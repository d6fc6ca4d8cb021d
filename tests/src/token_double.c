// A PKCS#11 library that passes its calls to SoftHSM, with the differences of hardware tokens.
//
// - Like YubiHSM, it knows Ed25519 only by its name, and reports a PIN of the wrong length as a bad argument.
// - Like NetHSM, it reports the PIN "nethsm" as an invalid user type.
// - Like a smart card, it locks after three wrong PINs. Each is one byte of the file $TOKEN_FAILURES.
// - Like a token on a network, it takes SIGN_DELAY_MS for a signature.
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

typedef unsigned long Word;
typedef struct { Word type; const void *value; Word length; } Attribute;
typedef struct { char texts[96]; Word flags; } TokenInfo;
typedef struct { unsigned char version[2]; void *functions[68]; } FunctionList;

enum { GET_TOKEN_INFO = 6, LOGIN = 18, SIGN = 43, GENERATE_KEY_PAIR = 59 };
enum { ARGUMENTS_BAD = 0x7, PIN_INCORRECT = 0xa0, PIN_LOCKED = 0xa4, USER_TYPE_INVALID = 0x103, CURVE_NOT_SUPPORTED = 0x140 };
enum { EC_PARAMS = 0x180, FLAG_FINAL_TRY = 0x20000, FLAG_LOCKED = 0x40000, MAX_FAILURES = 3, MAX_ATTRIBUTES = 32 };

static FunctionList softhsm, exported;

static long count_failures(void) {
    struct stat file;
    return stat(getenv("TOKEN_FAILURES"), &file) ? 0 : file.st_size;
}

static Word get_token_info(Word slot, TokenInfo *info) {
    Word (*inner)(Word, TokenInfo *) = softhsm.functions[GET_TOKEN_INFO];
    Word result = inner(slot, info);

    if (count_failures() == MAX_FAILURES - 1) info->flags |= FLAG_FINAL_TRY;
    if (count_failures() >= MAX_FAILURES) info->flags |= FLAG_LOCKED;
    return result;
}

static Word login(Word session, Word user, const char *pin, Word length) {
    if (count_failures() >= MAX_FAILURES) return PIN_LOCKED;
    if (length == 6 && !memcmp(pin, "nethsm", 6)) return USER_TYPE_INVALID;
    if (length < 4) return ARGUMENTS_BAD;

    Word (*inner)(Word, Word, const char *, Word) = softhsm.functions[LOGIN];
    Word result = inner(session, user, pin, length);
    if (result == 0) remove(getenv("TOKEN_FAILURES"));
    if (result == PIN_INCORRECT) {
        FILE *failures = fopen(getenv("TOKEN_FAILURES"), "a");
        fputc('x', failures);
        fclose(failures);
    }
    return result;
}

static Word sign(Word session, const void *data, Word length, void *signature, Word *signature_length) {
    // A call without a buffer only asks for the length.
    if (signature) usleep(SIGN_DELAY_MS * 1000);

    Word (*inner)(Word, const void *, Word, void *, Word *) = softhsm.functions[SIGN];
    return inner(session, data, length, signature, signature_length);
}

static Word generate_key_pair(Word session, void *mechanism, const Attribute *public, Word public_count,
                              const Attribute *private, Word private_count, Word *public_key, Word *private_key) {
    static const char name[] = "\x13\x0c" "edwards25519";
    static const char identifier[] = "\x06\x03\x2b\x65\x70";
    Attribute translated[MAX_ATTRIBUTES];
    if (public_count > MAX_ATTRIBUTES) return ARGUMENTS_BAD;

    for (Word index = 0; index < public_count; index++) {
        Attribute given = public[index];
        int is_name = given.length == sizeof name - 1 && !memcmp(given.value, name, given.length);
        if (given.type == EC_PARAMS && !is_name) return CURVE_NOT_SUPPORTED;
        translated[index] = given.type == EC_PARAMS ? (Attribute){EC_PARAMS, identifier, sizeof identifier - 1} : given;
    }

    Word (*inner)(Word, void *, const Attribute *, Word, const Attribute *, Word, Word *, Word *) =
        softhsm.functions[GENERATE_KEY_PAIR];
    return inner(session, mechanism, translated, public_count, private, private_count, public_key, private_key);
}

Word C_GetFunctionList(FunctionList **list) {
    Word (*inner)(FunctionList **) = dlsym(dlopen(SOFTHSM, RTLD_NOW), "C_GetFunctionList");
    Word result = inner(list);

    exported = softhsm = **list;
    exported.functions[GET_TOKEN_INFO] = get_token_info;
    exported.functions[LOGIN] = login;
    exported.functions[SIGN] = sign;
    exported.functions[GENERATE_KEY_PAIR] = generate_key_pair;
    *list = &exported;
    return result;
}
