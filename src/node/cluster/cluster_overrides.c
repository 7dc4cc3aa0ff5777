#include "node/cluster/cluster_overrides.h"

#include "base/protocol/info_fields.h"
#include "node/cluster/cluster_member.h"
#include "node/config/parts.h"

/* Frees the sets of a copied view. */
static void view_free(struct overrides_view *view) {
    overrides_free(&view->set);
    overrides_free(&view->lost);
}

bool cluster_overrides_offer(struct cluster_seat *seat, const struct member *member) {
    struct cluster_overrides *overrides = &seat->overrides;
    struct overrides_view view = *member_overrides(member);
    if (view.serial == overrides->offered_serial) {
        return false;
    }
    overrides->offered_serial = view.serial;
    view.set = member_salvage_preview(member);
    view.lost = overrides_copy(&view.lost);
    mutex_lock(&seat->mutex);
    view_free(&overrides->offered);
    overrides->offered = view;
    mutex_unlock(&seat->mutex);
    return true;
}

/* Tells the member which version is in effect, on the cluster thread. */
static void applied_run(void *owner, void *argument) {
    const struct cluster_seat *seat = owner;
    const uint64_t *version = argument;
    cluster_member_overrides_applied(seat->member, *version);
}

void cluster_overrides_show(struct cluster_seat *seat) {
    ASSERT(node_is_stopped(&seat->server->node));
    struct cluster_overrides *overrides = &seat->overrides;
    mutex_lock(&seat->mutex);
    const struct overrides_view view = overrides->offered;
    overrides->offered = (struct overrides_view){.serial = 0};
    mutex_unlock(&seat->mutex);
    if (view.serial == 0) {
        return;
    }
    struct overrides_view before = overrides->shown;
    overrides->shown = view;
    overrides->apply(seat->server, &before);
    if (view.set.version != before.set.version) {
        inbox_send(&seat->inbox, applied_run, &view.set.version, sizeof(view.set.version));
    }
    view_free(&before);
}

void cluster_overrides_append_info(const struct cluster_seat *seat, struct buffer *text) {
    const struct cluster_options *options = &seat->server->options->cluster;
    const struct overrides *set = &seat->overrides.shown.set;
    if (options->shared_config || set->version != 0) {
        buffer_format(text, "cluster_shared_config:%s\r\n", options->shared_config ? "yes" : "no");
        info_unsigned(text, "cluster_overrides", set->count);
        info_unsigned(text, "cluster_overrides_bytes", set->size_bytes);
        info_unsigned(text, "cluster_overrides_version", set->version);
        info_unsigned(text, "cluster_overrides_ignored", options->ignore_overrides);
    }
}

void cluster_overrides_free(struct cluster_overrides *overrides) {
    view_free(&overrides->offered);
    view_free(&overrides->shown);
}
