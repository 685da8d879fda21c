package filawire

import (
	"fmt"
	"math"
	"reflect"
	"time"
	"unicode/utf8"
)

// Decode fills the zero values that pointers point to, and returns the remaining bytes. Byte
// slices in the result share the memory of body.
func Decode(body []byte, pointers ...any) (rest []byte, err error) {
	d := decoder{buf: body}
	for _, p := range pointers {
		d.value(reflect.ValueOf(p).Elem(), field{})
	}
	if d.problem != "" {
		return nil, fmt.Errorf("%s near byte %d of %d", d.problem, d.offset, len(body))
	}
	return body[d.offset:], nil
}

// decoder reads zeros after its first problem.
type decoder struct {
	buf     []byte
	offset  int
	problem string
}

func (d *decoder) value(v reflect.Value, f field) {
	if (f.optional || v.Kind() == reflect.Pointer) && !d.bool() {
		return
	}
	if v.Kind() == reflect.Pointer {
		v.Set(reflect.New(v.Type().Elem()))
		v = v.Elem()
	}
	switch kind := v.Kind(); {
	case v.Type() == durationType:
		v.SetInt(int64(min(d.uint(8), math.MaxInt64/1_000_000)) * 1_000_000)
	case v.Type() == timeType:
		if ms := d.uint(8); ms != 0 {
			*v.Addr().Interface().(*time.Time) = time.UnixMilli(int64(min(ms, math.MaxInt64)))
		}
	case kind == reflect.Bool:
		v.SetBool(d.bool())
	case v.CanUint():
		v.SetUint(d.uint(int(v.Type().Size())))
	case v.CanInt():
		v.SetInt(int64(d.uint(int(v.Type().Size()))))
	case kind == reflect.String:
		v.SetString(d.string(f))
	case kind == reflect.Array:
		copy(v.Bytes(), d.take(uint64(v.Len())))
	case kind == reflect.Map:
		v.Set(reflect.ValueOf(d.stringMap()))
	case kind == reflect.Struct:
		for _, f := range fieldsOf(v.Type()) {
			d.value(v.Field(f.index), f)
		}
	case v.Type().Elem().Kind() == reflect.Uint8:
		v.SetBytes(d.take(d.uint(f.prefixSize(kind))))
	default:
		// The slice grows with the elements that exist, because the count may be false.
		for n := d.uint(f.prefixSize(kind)); n > 0 && d.problem == ""; n-- {
			v.Grow(1)
			v.SetLen(v.Len() + 1)
			d.value(v.Index(v.Len()-1), field{})
		}
	}
}

func (d *decoder) take(n uint64) []byte {
	d.check(n <= uint64(len(d.buf)-d.offset), "the body ends too soon")
	if d.problem != "" {
		return nil
	}
	start := d.offset
	d.offset += int(n)
	return d.buf[start:d.offset:d.offset]
}

func (d *decoder) uint(size int) (n uint64) {
	for _, b := range d.take(uint64(size)) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (d *decoder) bool() bool {
	n := d.uint(1)
	d.check(n <= 1, "a flag is neither 0 nor 1")
	return n == 1
}

func (d *decoder) string(f field) string {
	b := d.take(d.uint(f.prefixSize(reflect.String)))
	d.check(utf8.Valid(b), "a string is not UTF-8")
	return string(b)
}

func (d *decoder) stringMap() (m map[string]string) {
	for n := d.uint(2); n > 0 && d.problem == ""; n-- {
		if m == nil {
			m = map[string]string{}
		}
		key := d.string(field{})
		m[key] = d.string(field{})
	}
	return m
}

func (d *decoder) check(ok bool, problem string) {
	if !ok && d.problem == "" {
		d.problem = problem
	}
}
