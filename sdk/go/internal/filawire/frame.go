// Package filawire encodes and decodes the frames of the Fila protocol.
package filawire

import (
	"encoding/binary"
	"fmt"
)

// Op is an opcode.
type Op uint8

// The opcodes of the connection and of messages.
const (
	Handshake   Op = 0x01
	HandshakeOK Op = 0x02
	Ping        Op = 0x03
	Pong        Op = 0x04
	Disconnect  Op = 0x05
	Enqueue     Op = 0x10
	Consume     Op = 0x12
	Delivery    Op = 0x14
	Credit      Op = 0x15
	Cancel      Op = 0x16
	Ack         Op = 0x17
	Nack        Op = 0x19
	Extend      Op = 0x1B
	Error       Op = 0xFE
)

// The opcodes of administrative requests descend in steps of two.
const (
	CreateQueue Op = 0xFD - 2*iota
	DeleteQueue
	GetStats
	ListQueues
	SetConfig
	GetConfig
	ListConfig
	Redrive
	CreateAPIKey
	RevokeAPIKey
	ListAPIKeys
	SetACL
	GetACL
	GetThrottleStats
	GetThrottleBucket
	UpdateQueue
	GetRoutes
	DrainNode
	MoveQueueLeader
	SetRebalancing
	GetClusterStatus
)

// Reply returns the opcode that answers a request.
func (op Op) Reply() Op {
	if op >= GetClusterStatus {
		return op - 1
	}
	return op + 1
}

// ResultSize returns the size of one item's result, or 0 if the request is not a batch.
func (op Op) ResultSize() int {
	switch op {
	case Enqueue:
		return 1 + 16 + 1
	case Ack, Nack:
		return 1
	case Extend:
		return 1 + 8
	}
	return 0
}

// Frame is a request or a reply, which may span several frames on the wire.
type Frame struct {
	Op   Op
	ID   uint32
	Body []byte
}

// HeaderSize is the part of a frame's length that is not its body.
const HeaderSize = 6

const (
	continuation = 1
	maxPartial   = 1024
)

// Append encodes f as frames of at most maxFrame bytes, which must exceed the header.
func (f Frame) Append(buf []byte, maxFrame int) []byte {
	for {
		n, flags := len(f.Body), byte(0)
		if n > maxFrame-HeaderSize {
			n, flags = maxFrame-HeaderSize, continuation
		}
		buf = binary.BigEndian.AppendUint32(buf, uint32(HeaderSize+n))
		buf = binary.BigEndian.AppendUint32(append(buf, byte(f.Op), flags), f.ID)
		buf = append(buf, f.Body[:n]...)
		if f.Body = f.Body[n:]; flags == 0 {
			return buf
		}
	}
}

// Assembler joins continuation frames.
type Assembler struct {
	// Limit bounds the total size of the unfinished bodies.
	Limit   int
	size    int
	partial map[uint32]Frame
}

// Add takes a frame without its length prefix, and reports whether the result is complete.
func (a *Assembler) Add(raw []byte) (f Frame, complete bool, err error) {
	if len(raw) < HeaderSize {
		return f, false, fmt.Errorf("a frame of %d bytes is shorter than its header", len(raw))
	}
	f = Frame{Op(raw[0]), binary.BigEndian.Uint32(raw[2:]), raw[HeaderSize:]}
	complete = raw[1]&continuation == 0
	head, continued := a.partial[f.ID]
	switch {
	case complete && !continued:
		return f, true, nil
	case continued && head.Op != f.Op:
		return f, false, fmt.Errorf("opcode %#x continues a frame with opcode %#x", f.Op, head.Op)
	case len(f.Body) > a.Limit-a.size || !continued && len(a.partial) == maxPartial:
		return f, false, fmt.Errorf("unfinished frames exceed %d bytes or %d requests", a.Limit, maxPartial)
	}
	a.size += len(f.Body)
	f.Body = append(head.Body, f.Body...)
	if complete {
		a.size -= len(f.Body)
		delete(a.partial, f.ID)
		return f, true, nil
	}
	if a.partial == nil {
		a.partial = map[uint32]Frame{}
	}
	a.partial[f.ID] = f
	return f, false, nil
}
