package firewire

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/tinylib/msgp/msgp"
)

// In a header's struct, a duration is in milliseconds and a time in seconds.
var (
	durationType = reflect.TypeFor[time.Duration]()
	timeType     = reflect.TypeFor[time.Time]()
	keys         sync.Map // reflect.Type to []string
)

// keysOf returns the key of each field.
func keysOf(t reflect.Type) []string {
	if cached, ok := keys.Load(t); ok {
		return cached.([]string)
	}
	names := make([]string, t.NumField())
	for i := range names {
		names[i] = t.Field(i).Tag.Get("fire")
	}
	keys.Store(t, names)
	return names
}

func appendStruct(b []byte, v reflect.Value) (_ []byte, err error) {
	// The count is known only at the end, so the map takes the form with a 16-bit count.
	b = append(b, 0xde, 0, 0)
	count := len(b) - 1
	for i, key := range keysOf(v.Type()) {
		f := v.Field(i)
		if f.IsZero() {
			continue
		}
		b[count]++
		b = msgp.AppendString(b, key)
		switch {
		case f.Type() == durationType:
			b = msgp.AppendInt64(b, time.Duration(f.Int()).Milliseconds())
		case f.Type() == timeType:
			b = msgp.AppendInt64(b, f.Interface().(time.Time).Unix())
		case f.Kind() == reflect.Struct:
			b, err = appendStruct(b, f)
		default:
			b, err = appendValue(b, f, 1)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	return b, nil
}

func readStruct(b []byte, v reflect.Value) ([]byte, error) {
	names := keysOf(v.Type())
	n, b, err := msgp.ReadMapHeaderBytes(b)
	for ; n > 0 && err == nil; n-- {
		var key []byte
		if key, b, err = msgp.ReadStringZC(b); err != nil {
			break
		}
		i := slices.IndexFunc(names, func(name string) bool { return name == string(key) })
		if i < 0 {
			_, b, err = readValue(b, 1)
		} else if b, err = readField(b, v.Field(i)); err != nil {
			err = fmt.Errorf("%s: %w", names[i], err)
		}
	}
	return b, err
}

func readField(b []byte, f reflect.Value) ([]byte, error) {
	f.SetZero()
	switch {
	case msgp.IsNil(b):
		return b[1:], nil
	case f.Type() == durationType:
		ms, b, err := msgp.ReadUint64Bytes(b)
		f.SetInt(int64(min(ms, math.MaxInt64/1_000_000)) * 1_000_000)
		return b, err
	case f.Type() == timeType:
		seconds, b, err := msgp.ReadUint64Bytes(b)
		f.Set(reflect.ValueOf(time.Unix(int64(min(seconds, 1<<62)), 0)))
		return b, err
	case f.CanUint():
		n, b, err := msgp.ReadUint64Bytes(b)
		if err == nil && f.OverflowUint(n) {
			err = fmt.Errorf("%d is too large", n)
		}
		f.SetUint(n)
		return b, err
	case f.Kind() == reflect.Struct:
		return readStruct(b, f)
	case f.Kind() == reflect.Slice:
		n, b, err := msgp.ReadArrayHeaderBytes(b)
		for ; n > 0 && err == nil; n-- {
			f.Set(reflect.Append(f, reflect.Zero(f.Type().Elem())))
			b, err = readField(b, f.Index(f.Len()-1))
		}
		return b, err
	}
	value, b, err := readValue(b, 1)
	if err != nil {
		return nil, err
	}
	v := reflect.ValueOf(value)
	if v.Kind() != f.Kind() || !v.CanConvert(f.Type()) {
		return nil, fmt.Errorf("found %T instead of %v", value, f.Kind())
	}
	f.Set(v.Convert(f.Type()))
	return b, nil
}
