/* Units of time, and the size of a cache line.
 *
 * All constants are of type int. Cast the other operand before a product that may need 64 bits, and
 * before a division that must keep its fraction.
 */
#ifndef TARN_BASE_UNITS_H
#define TARN_BASE_UNITS_H

#define NS_PER_US 1000
#define NS_PER_SECOND 1000000000
#define US_PER_MS 1000
#define US_PER_SECOND 1000000
#define MS_PER_SECOND 1000
#define SECONDS_PER_MINUTE 60
#define SECONDS_PER_HOUR 3600
#define SECONDS_PER_DAY 86400

/* Fields that different threads write are aligned to a cache line. A prefetch loads one line. */
#define CACHE_LINE_BYTES 64

#endif
