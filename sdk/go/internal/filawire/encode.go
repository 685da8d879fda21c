package filawire

import (
	"cmp"
	"fmt"
	"reflect"
	"time"
	"unicode/utf8"
)

// Append encodes values one after the other.
func Append(buf []byte, values ...any) ([]byte, error) {
	e := encoder{buf: buf}
	for _, v := range values {
		e.value(reflect.ValueOf(v), field{name: "an argument"})
	}
	return e.buf, e.err
}

type encoder struct {
	buf []byte
	err error
}

func (e *encoder) value(v reflect.Value, f field) {
	if f.optional || v.Kind() == reflect.Pointer {
		if e.bool(!v.IsZero()); v.IsZero() {
			return
		}
		v = reflect.Indirect(v)
	}
	switch kind := v.Kind(); {
	case v.Type() == durationType:
		e.duration(time.Duration(v.Int()), f)
	case v.Type() == timeType && v.Interface().(time.Time).IsZero():
		e.uint(0, 8)
	case v.Type() == timeType:
		e.uint(uint64(max(1, v.Interface().(time.Time).UnixMilli())), 8)
	case kind == reflect.Bool:
		e.bool(v.Bool())
	case v.CanUint():
		e.uint(v.Uint(), int(v.Type().Size()))
	case v.CanInt():
		e.uint(uint64(v.Int()), int(v.Type().Size()))
	case kind == reflect.String:
		e.string(v.String(), f)
	case kind == reflect.Map:
		e.length(v.Len(), kind, f)
		for key, value := range v.Interface().(map[string]string) {
			e.string(key, f)
			e.string(value, f)
		}
	case kind == reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			e.value(v.Field(f.index), f)
		}
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		e.length(v.Len(), kind, f)
		e.buf = append(e.buf, v.Bytes()...)
	default:
		if kind == reflect.Slice {
			e.length(v.Len(), kind, f)
		}
		for i := range v.Len() {
			e.value(v.Index(i), field{name: f.name})
		}
	}
}

func (e *encoder) uint(n uint64, size int) {
	for shift := 8 * (size - 1); shift >= 0; shift -= 8 {
		e.buf = append(e.buf, byte(n>>shift))
	}
}

func (e *encoder) bool(b bool) {
	if b {
		e.uint(1, 1)
	} else {
		e.uint(0, 1)
	}
}

// duration rounds up, because 0 selects a default in many fields.
func (e *encoder) duration(d time.Duration, f field) {
	if d < 0 {
		e.fail("%s is %v, but must not be negative", f.name, d)
	}
	e.uint((uint64(d)+uint64(time.Millisecond)-1)/uint64(time.Millisecond), 8)
}

func (e *encoder) string(s string, f field) {
	if !utf8.ValidString(s) {
		e.fail("%s must be valid UTF-8", f.name)
	}
	e.length(len(s), reflect.String, f)
	e.buf = append(e.buf, s...)
}

func (e *encoder) length(n int, kind reflect.Kind, f field) {
	size := f.prefixSize(kind)
	if limit := uint64(1)<<(8*size) - 1; uint64(n) > limit {
		e.fail("%s has a length of %d, above the limit of %d", f.name, n, limit)
	}
	e.uint(uint64(n), size)
}

func (e *encoder) fail(format string, args ...any) {
	e.err = cmp.Or(e.err, fmt.Errorf(format, args...))
}
