#include "base/io/address_range.h"

#include "tests/unit/unit.h"

START_TEST(range_has_the_addresses_with_its_prefix) {
    static const struct {
        const char *range;
        const char *inside;
        const char *outside;
    } cases[] = {
        {"10.1.2.3", "10.1.2.3", "10.1.2.2"},
        {"10.1.2.3/8", "10.255.0.0", "11.1.2.3"},
        {"172.16.0.0/12", "172.31.255.255", "172.32.0.0"},
        {"0.0.0.0/0", "255.0.0.1", "::1"},
        {"::/0", "::1", "/path/of/a/socket"},
        {"::1", "::1", "::"},
        {"fe80::/10", "febf::1%eth0", "fec0::1"},
    };
    for (size_t i = 0; i < UNIT_COUNT(cases); i++) {
        struct address_range range;
        ck_assert_msg(address_range_parse(cases[i].range, &range), "%s", cases[i].range);
        ck_assert_msg(address_range_has(&range, cases[i].inside), "%s", cases[i].inside);
        ck_assert_msg(!address_range_has(&range, cases[i].outside), "%s", cases[i].outside);
    }
}
END_TEST

START_TEST(other_texts_are_no_ranges) {
    static const char *const texts[] = {
        "",
        "*",
        "localhost",
        "10.1",
        "10.0.0.0/",
        "10.0.0.0/33",
        "10.0.0.0/-1",
        "10.0.0.0/8/8",
        "::/129",
        "/8",
        "10.0.0.1:80",
        "1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1:1",
    };
    for (size_t i = 0; i < UNIT_COUNT(texts); i++) {
        struct address_range range;
        ck_assert_msg(!address_range_parse(texts[i], &range), "%s", texts[i]);
    }
}
END_TEST

int main(void) {
    const TTest *tests[] = {range_has_the_addresses_with_its_prefix, other_texts_are_no_ranges};
    return unit_run(unit_suite("address_range", tests, UNIT_COUNT(tests)));
}
