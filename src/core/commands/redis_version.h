/* The version of Redis whose commands and replies these are. */
#ifndef TARN_COMMANDS_REDIS_VERSION_H
#define TARN_COMMANDS_REDIS_VERSION_H

#define REDIS_VERSION "8.4.0"

#endif
