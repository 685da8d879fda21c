// Package firewire encodes and decodes the frames of the FireMQ protocol.
package firewire

import (
	"encoding/binary"
	"fmt"
	"reflect"
)

// Op is an op code.
type Op uint8

// The op codes.
const (
	Hello           Op = 0x01
	Welcome         Op = 0x02
	Ping            Op = 0x03
	Pong            Op = 0x04
	Close           Op = 0x05
	OK              Op = 0x06
	Error           Op = 0x07
	Flow            Op = 0x08
	DeclareExchange Op = 0x10
	DeleteExchange  Op = 0x11
	DeclareQueue    Op = 0x12
	DeleteQueue     Op = 0x13
	PurgeQueue      Op = 0x14
	Bind            Op = 0x15
	Unbind          Op = 0x16
	Publish         Op = 0x20
	Confirm         Op = 0x21
	Return          Op = 0x22
	Subscribe       Op = 0x30
	Unsubscribe     Op = 0x31
	Credit          Op = 0x32
	Deliver         Op = 0x33
	Cancelled       Op = 0x34
	Ack             Op = 0x35
	Nack            Op = 0x36
	Get             Op = 0x37
	GetOK           Op = 0x38
)

const (
	// MaxHandshake is the frame limit before welcome.
	MaxHandshake = 64 << 10
	// maxHeader bounds the memory of a decoded header, which can be many times its size.
	maxHeader = 4 << 20
	maxDepth  = 64
)

// Append encodes a frame with its length prefix. The header is nil, or a struct whose fields have
// their keys in `fire` tags; zero fields are omitted. After an error, Append returns buf unchanged.
func Append(buf []byte, op Op, header any, payload []byte, maxFrame int) ([]byte, error) {
	start := len(buf)
	out := append(buf, 0, 0, 0, 0, byte(op), 0, 0, 0, 0)
	if header != nil {
		var err error
		if out, err = appendStruct(out, reflect.Indirect(reflect.ValueOf(header))); err != nil {
			return buf, err
		}
	}
	size := len(out) - start - 4 + len(payload)
	if size > maxFrame {
		return buf, fmt.Errorf("the frame has %d bytes, above the broker's limit of %d", size, maxFrame)
	}
	binary.BigEndian.PutUint32(out[start:], uint32(size))
	binary.BigEndian.PutUint32(out[start+5:], uint32(len(out)-start-9))
	return append(out, payload...), nil
}

// Frame is a received frame whose header is still encoded.
type Frame struct {
	Op              Op
	Header, Payload []byte
}

// Split divides a frame without its length prefix.
func Split(raw []byte) (Frame, error) {
	if len(raw) < 5 {
		return Frame{}, fmt.Errorf("a frame of %d bytes is too short", len(raw))
	}
	size := binary.BigEndian.Uint32(raw[1:])
	if limit := min(len(raw)-5, maxHeader); int64(size) > int64(limit) {
		return Frame{}, fmt.Errorf("a header has %d bytes, above the limit of %d", size, limit)
	}
	return Frame{Op(raw[0]), raw[5 : 5+size], raw[5+size:]}, nil
}

// Decode fills the struct that header points to, and ignores unknown keys.
func (f Frame) Decode(header any) error {
	if len(f.Header) == 0 {
		return nil
	}
	rest, err := readStruct(f.Header, reflect.ValueOf(header).Elem())
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d bytes follow the map", len(rest))
	}
	if err != nil {
		return fmt.Errorf("malformed header of op %#x: %w", f.Op, err)
	}
	return nil
}
