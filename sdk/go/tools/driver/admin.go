package main

import (
	"context"
	"time"

	"tanda.invalid/tanda/fila"
)

var (
	backoffs         = []string{"", "none", "fixed", "exponential"}
	durabilities     = []string{"committed", "fast"}
	rebalancingModes = []string{"enabled", "paused", "disabled"}
	nodeStates       = []string{"up", "unreachable", "draining"}
)

var adminCommands = map[string]func(context.Context, fila.Admin, object) (object, error){
	"admin.create_queue": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		id, err := admin.CreateQueue(ctx, queueConfig(a))
		return object{"queue_id": id}, err
	},
	"admin.update_queue": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		return nil, admin.UpdateQueue(ctx, a.string("name"), queueUpdate(a))
	},
	"admin.delete_queue": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		return nil, admin.DeleteQueue(ctx, a.string("name"))
	},
	"admin.list_queues": func(ctx context.Context, admin fila.Admin, _ object) (object, error) {
		list, err := admin.ListQueues(ctx)
		return object{"queues": each(list.Queues, func(q fila.QueueInfo) object {
			return object{
				"name": q.Name, "depth": q.Depth, "in_flight": q.InFlight, "active_consumers": q.Consumers,
				"leader_node_id": decimal(q.LeaderID),
			}
		})}, err
	},
	"admin.queue_stats": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		s, err := admin.QueueStats(ctx, a.string("name"))
		return object{
			"depth": s.Depth, "in_flight": s.InFlight, "delayed": s.Delayed, "unclassified": s.Unclassified,
			"oldest_unclassified_at_ms": unixMS(s.OldestUnclassifiedAt), "throttled": s.Throttled,
			"active_fairness_keys": s.ActiveFairnessKeys, "active_consumers": s.Consumers, "quantum": s.Quantum,
			"leader_node_id": decimal(s.LeaderID), "replication_count": s.Replicas,
			"throttles": each(s.Throttles, summary),
			"fairness_keys": each(s.FairnessKeys, func(k fila.FairnessKeyStats) object {
				return object{"key": k.Key, "pending": k.Pending, "deficit": k.Deficit, "weight": k.Weight}
			}),
		}, err
	},
	"admin.redrive": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		which := fila.Reclassify(a.enum("reclassify", "all", "unclassified", "none"))
		r, err := admin.Redrive(ctx, a.string("name"), uint64(a.int("count")), which)
		return object{
			"redriven": r.Redriven, "left_unclassified": r.LeftUnclassified, "rejected_by_script": r.RejectedByScript,
		}, err
	},
	"admin.set_config": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		return nil, admin.SetConfig(ctx, a.string("key"), a.string("value"))
	},
	"admin.get_config": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		value, err := admin.Config(ctx, a.string("key"))
		return object{"value": value}, err
	},
	"admin.list_config": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		entries, err := admin.ListConfig(ctx, a.string("prefix"))
		return object{"entries": entries}, err
	},
	"admin.create_api_key": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		var expires time.Time
		if ms := a.int("expires_at_ms"); ms != 0 {
			expires = time.UnixMilli(int64(ms))
		}
		k, err := admin.CreateAPIKey(ctx, a.string("name"), expires, a.bool("superadmin"))
		return object{"key_id": k.ID, "key": string(k.Secret), "superadmin": k.Superadmin}, err
	},
	"admin.revoke_api_key": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		return nil, admin.RevokeAPIKey(ctx, a.string("key_id"))
	},
	"admin.list_api_keys": func(ctx context.Context, admin fila.Admin, _ object) (object, error) {
		keys, err := admin.ListAPIKeys(ctx)
		return object{"keys": each(keys, func(k fila.APIKey) object {
			return object{
				"key_id": k.ID, "name": k.Name, "created_at_ms": unixMS(k.CreatedAt),
				"expires_at_ms": unixMS(k.ExpiresAt), "superadmin": k.Superadmin,
			}
		})}, err
	},
	"admin.set_acl": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		return nil, admin.SetACL(ctx, a.string("key_id"), each(a.objects("permissions"), func(p object) fila.Permission {
			return fila.Permission{Kind: p.string("kind"), Pattern: p.string("pattern")}
		})...)
	},
	"admin.get_acl": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		acl, err := admin.ACL(ctx, a.string("key_id"))
		permissions := each(acl.Permissions, func(p fila.Permission) object {
			return object{"kind": p.Kind, "pattern": p.Pattern}
		})
		return object{"key_id": acl.KeyID, "superadmin": acl.Superadmin, "permissions": permissions}, err
	},
	"admin.throttle_stats": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		s, err := admin.ThrottleStats(ctx, a.string("name"), a.uint32("top_buckets"))
		return object{
			"summary": summary(s.ActiveThrottle), "queues": s.Queues, "active_buckets": s.ActiveBuckets,
			"buckets_at_limit": s.BucketsAtLimit, "waiting": s.Waiting, "buckets": each(s.Buckets, bucket),
		}, err
	},
	"admin.throttle_bucket": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		b, err := admin.BucketStats(ctx, a.string("name"), fila.Bucket{Shared: a.bool("shared"), Values: a.strings("values")})
		return bucket(b), err
	},
	"admin.routes": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		routes, err := admin.Routes(ctx, a.strings("queues")...)
		return object{"routes": each(routes, func(r fila.Route) object {
			return object{"queue": r.Queue, "leader_node_id": decimal(r.LeaderID), "leader_addr": r.LeaderAddr}
		})}, err
	},
	"admin.cluster_status": func(ctx context.Context, admin fila.Admin, _ object) (object, error) {
		s, err := admin.ClusterStatus(ctx)
		return object{
			"meta_leader_node_id": decimal(s.MetaLeaderID), "rebalancing": rebalancingModes[s.Rebalancing],
			"pause_ends_at_ms": unixMS(s.PauseEndsAt),
			"nodes": each(s.Nodes, func(n fila.Node) object {
				return object{
					"node_id": decimal(n.ID), "addr": n.Addr, "state": nodeStates[n.State],
					"queue_leaderships": n.Leaderships,
				}
			}),
		}, err
	},
	"admin.set_rebalancing": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		return nil, admin.SetRebalancing(ctx, fila.Rebalancing(a.enum("mode", rebalancingModes...)), a.ms("pause_ms"))
	},
	"admin.drain_node": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		if a.bool("drain") {
			return nil, admin.DrainNode(ctx, a.nodeID())
		}
		return nil, admin.CancelDrain(ctx, a.nodeID())
	},
	"admin.move_queue_leader": func(ctx context.Context, admin fila.Admin, a object) (object, error) {
		return nil, admin.MoveQueueLeader(ctx, a.string("name"), a.nodeID())
	},
}

func queueConfig(a object) fila.QueueConfig {
	return fila.QueueConfig{
		Name: a.string("name"), OnEnqueue: a.string("on_enqueue"), OnFailure: a.string("on_failure"),
		VisibilityTimeout:   a.ms("visibility_timeout_ms"),
		Ordering:            fila.Ordering(a.enum("ordering", "none", "queue", "key")),
		OrderingKey:         each(a.objects("ordering_key"), keyPart),
		AllowUnordered:      a["when_ordering_key_missing"] == "unordered",
		DedupKey:            each(a.objects("dedup_key"), keyPart),
		DedupWindow:         a.ms("dedup_window_ms"),
		ParkScriptFailures:  a["script_failure"] == "park",
		ParkDeadLetterAfter: a.uint32("park_dead_letter_after"),
		MaxAttempts:         a.uint32("max_attempts"),
		Backoff:             fila.Backoff(a.enum("backoff", backoffs...)),
		BackoffInitial:      a.ms("backoff_initial_ms"),
		BackoffMax:          a.ms("backoff_max_ms"),
		Durability:          fila.Durability(a.enum("delivery_durability", durabilities...)),
		ReclaimGrace:        a.ms("reclaim_grace_ms"),
	}
}

func queueUpdate(a object) fila.QueueUpdate {
	c := queueConfig(a)
	return fila.QueueUpdate{
		OnEnqueue:           ifSet(a["on_enqueue"], c.OnEnqueue),
		OnFailure:           ifSet(a["on_failure"], c.OnFailure),
		VisibilityTimeout:   ifSet(a["visibility_timeout_ms"], c.VisibilityTimeout),
		DedupWindow:         ifSet(a["dedup_window_ms"], c.DedupWindow),
		MaxAttempts:         ifSet(a["max_attempts"], c.MaxAttempts),
		Backoff:             ifSet(a["backoff"], c.Backoff),
		BackoffInitial:      ifSet(a["backoff_initial_ms"], c.BackoffInitial),
		BackoffMax:          ifSet(a["backoff_max_ms"], c.BackoffMax),
		Durability:          ifSet(a["delivery_durability"], c.Durability),
		ReclaimGrace:        ifSet(a["reclaim_grace_ms"], c.ReclaimGrace),
		ParkDeadLetterAfter: ifSet(a["park_dead_letter_after"], c.ParkDeadLetterAfter),
	}
}

func ifSet[T any](argument any, value T) *T {
	if argument == nil {
		return nil
	}
	return &value
}

func summary(t fila.ActiveThrottle) object {
	missing := "shared"
	if t.ExemptMissingKey {
		missing = "unthrottled"
	}
	return object{
		"name": t.Name, "when_key_missing": missing, "declaring_subscribers": t.Subscribers,
		"key": each(t.Key, func(p fila.KeyPart) object { return object{"kind": keyKinds[p.Kind], "name": p.Name} }),
		"limits": each(t.Limits, func(l fila.Limit) object {
			return object{"max_deliveries": l.Deliveries, "window_ms": l.Per.Milliseconds()}
		}),
	}
}

func bucket(b fila.BucketStats) object {
	return object{
		"shared": b.Shared, "values": b.Values, "counted": b.Counted, "waiting": b.Waiting,
		"next_room_at_ms": unixMS(b.NextRoomAt),
	}
}
