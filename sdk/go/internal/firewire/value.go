package firewire

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"time"
	"unicode/utf8"

	"github.com/tinylib/msgp/msgp"
)

// The functions here replace msgp's AppendIntf and ReadIntfBytes, which use private extension
// types, allocate by unverified counts and allow a depth of 100,000.

// Extension is a MessagePack extension value other than a timestamp.
type Extension = msgp.RawExtension

var (
	errDepth = fmt.Errorf("values are nested more than %d deep", maxDepth)
	errUTF8  = errors.New("a string is not valid UTF-8")
)

func appendValue(b []byte, v reflect.Value, depth int) (_ []byte, err error) {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	switch kind := v.Kind(); {
	case !v.IsValid():
		return msgp.AppendNil(b), nil
	case kind == reflect.Bool:
		return msgp.AppendBool(b, v.Bool()), nil
	case v.CanInt():
		return msgp.AppendInt64(b, v.Int()), nil
	case v.CanUint():
		return msgp.AppendUint64(b, v.Uint()), nil
	case v.CanFloat():
		return msgp.AppendFloat64(b, v.Float()), nil
	case kind == reflect.String && !utf8.ValidString(v.String()):
		return nil, errUTF8
	case kind == reflect.String:
		return msgp.AppendString(b, v.String()), nil
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return msgp.AppendBytes(b, v.Bytes()), nil
	case depth >= maxDepth:
		return nil, errDepth
	case kind == reflect.Slice || kind == reflect.Array:
		b = msgp.AppendArrayHeader(b, uint32(v.Len()))
		for i := 0; i < v.Len() && err == nil; i++ {
			b, err = appendValue(b, v.Index(i), depth+1)
		}
		return b, err
	case kind == reflect.Map:
		b = msgp.AppendMapHeader(b, uint32(v.Len()))
		for entry := v.MapRange(); err == nil && entry.Next(); {
			if b, err = appendValue(b, entry.Key(), depth+1); err == nil {
				b, err = appendValue(b, entry.Value(), depth+1)
			}
		}
		return b, err
	}
	switch value := v.Interface().(type) {
	case time.Time:
		return msgp.AppendTimeExt(b, value), nil
	case Extension:
		return msgp.AppendExtension(b, &value)
	}
	return nil, fmt.Errorf("%v has no MessagePack form; use a number, string, slice or map", v.Type())
}

func readValue(b []byte, depth int) (any, []byte, error) {
	switch msgp.NextType(b) {
	case msgp.NilType:
		return nil, b[1:], nil
	case msgp.BoolType:
		return msgp.ReadBoolBytes(b)
	case msgp.IntType:
		return msgp.ReadInt64Bytes(b)
	case msgp.UintType:
		n, b, err := msgp.ReadUint64Bytes(b)
		if n > math.MaxInt64 {
			return n, b, err
		}
		return int64(n), b, err
	case msgp.Float32Type, msgp.Float64Type:
		return msgp.ReadFloat64Bytes(b)
	case msgp.StrType:
		s, b, err := msgp.ReadStringBytes(b)
		if err == nil && !utf8.ValidString(s) {
			err = errUTF8
		}
		return s, b, err
	case msgp.BinType:
		return msgp.ReadBytesBytes(b, []byte{})
	case msgp.ArrayType:
		return readArray(b, depth)
	case msgp.MapType:
		return readMap(b, depth)
	}
	return readExtension(b)
}

func readArray(b []byte, depth int) ([]any, []byte, error) {
	if depth >= maxDepth {
		return nil, nil, errDepth
	}
	items := []any{}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	for ; n > 0 && err == nil; n-- {
		var item any
		item, b, err = readValue(b, depth+1)
		items = append(items, item)
	}
	return items, b, err
}

func readMap(b []byte, depth int) (map[string]any, []byte, error) {
	if depth >= maxDepth {
		return nil, nil, errDepth
	}
	entries := map[string]any{}
	n, b, err := msgp.ReadMapHeaderBytes(b)
	for ; n > 0 && err == nil; n-- {
		var key any
		if key, b, err = readValue(b, depth+1); err == nil {
			entries[fmt.Sprint(key)], b, err = readValue(b, depth+1)
		}
	}
	return entries, b, err
}

// readExtension also reports the errors of an empty input and of the unused marker.
func readExtension(b []byte) (any, []byte, error) {
	rest, err := msgp.Skip(b)
	if err != nil {
		return nil, nil, err
	}
	head := 2
	if ext8 := byte(0xc7); b[0] <= ext8+2 {
		head += 1 << (b[0] - ext8) // The size of the length.
	}
	ext := Extension{Type: int8(b[head-1]), Data: bytes.Clone(b[head : len(b)-len(rest)])}
	if ext.Type == msgp.MsgTimeExtension {
		if t, _, err := msgp.ReadTimeBytes(b); err == nil {
			return t, rest, nil
		}
	}
	return ext, rest, nil
}
