package fila

import "time"

// Route names a queue's leader. LeaderID and LeaderAddr are zero if the node does not know it.
type Route struct {
	Queue      string
	LeaderID   uint64
	LeaderAddr string
	Shards     []Shard
}

// Shard names the leader of one shard of a queue.
type Shard struct {
	Index      uint32
	LeaderID   uint64
	LeaderAddr string
}

// ClusterStatus describes a cluster.
type ClusterStatus struct {
	MetaLeaderID uint64
	Rebalancing  Rebalancing
	// PauseEndsAt is zero unless rebalancing is paused.
	PauseEndsAt time.Time
	Nodes       []Node
}

// Node describes a member of a cluster.
type Node struct {
	ID    uint64
	Addr  string
	State NodeState
	// Leaderships counts the queues that the node leads.
	Leaderships uint32
}

// NodeState is the state of a [Node].
type NodeState uint8

// The states of a node.
const (
	NodeUp NodeState = iota
	NodeUnreachable
	NodeDraining
)

// Rebalancing selects whether the cluster moves leaders by itself.
type Rebalancing uint8

// The modes of rebalancing.
const (
	RebalancingEnabled Rebalancing = iota
	RebalancingPaused
	RebalancingDisabled
)
