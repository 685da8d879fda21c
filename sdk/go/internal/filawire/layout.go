package filawire

import (
	"reflect"
	"strings"
	"sync"
	"time"
)

// Values are laid out by their Go type, as in encoding/binary:
//
//	integers, bool, [N]byte   big-endian, at their own size
//	string                    16-bit length; 32-bit with the tag `wire:"text"`
//	slice                     32-bit count; 16-bit with the tag `wire:"short"`
//	map[string]string         16-bit count
//	pointer                   presence byte; also a field with `wire:"optional"`, absent if zero
//	time.Duration, time.Time  64-bit milliseconds; the zero time is 0
//	struct                    the exported fields, in order, except those with `wire:"-"`
type field struct {
	index                 int
	name                  string
	optional, text, short bool
}

var (
	durationType = reflect.TypeFor[time.Duration]()
	timeType     = reflect.TypeFor[time.Time]()
	layouts      sync.Map // reflect.Type to []field
)

// prefixSize returns the size of the length or count that precedes a value.
func (f field) prefixSize(kind reflect.Kind) int {
	if f.text || kind == reflect.Slice && !f.short {
		return 4
	}
	return 2
}

func fieldsOf(t reflect.Type) []field {
	if cached, ok := layouts.Load(t); ok {
		return cached.([]field)
	}
	var fields []field
	for i := range t.NumField() {
		if f := t.Field(i); f.IsExported() && f.Tag.Get("wire") != "-" {
			has := func(option string) bool { return strings.Contains(f.Tag.Get("wire"), option) }
			fields = append(fields, field{i, f.Name, has("optional"), has("text"), has("short")})
		}
	}
	layouts.Store(t, fields)
	return fields
}
