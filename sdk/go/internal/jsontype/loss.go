package jsontype

import (
	"encoding"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"math/bits"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

var (
	errDropped = errors.New(`is unexported, or hidden by a field of the same name, so JSON ` +
		`would drop it; export or rename it, or tag it with json:"-"`)
	errRounded = errors.New("has an integer that an any would round; use a concrete type")
)

// Loss returns an error if decoding would not restore a part of value, which must be encodable.
func Loss(value any) error {
	names, err := loss(reflect.ValueOf(value), false)
	if err == nil {
		return nil
	}
	slices.Reverse(names)
	return fmt.Errorf("%s %w", subject(strings.Join(names, ".")), err)
}

// loss returns the innermost name first. inAny means that v will be decoded without its type.
func loss(v reflect.Value, inAny bool) (names []string, _ error) {
	if !v.IsValid() {
		return nil, nil
	}
	traits := traitsOf(v.Type())
	if traits.encodesItself || traits.pointerEncodesItself && v.CanAddr() {
		if inAny && v.CanInterface() {
			return nil, encodedLoss(v)
		}
		return nil, nil
	} else if traits.isSafe && !inAny {
		return nil, nil
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return loss(v.Elem(), inAny || v.Kind() == reflect.Interface)
	case reflect.Struct:
		return structLoss(v, inAny)
	case reflect.Map, reflect.Slice, reflect.Array:
		for _, item := range v.Seq2() {
			if names, err := loss(item, inAny); err != nil {
				return names, err
			}
		}
	}
	if v.CanInt() && !fitsFloat(uint64(max(v.Int(), -v.Int()))) || v.CanUint() && !fitsFloat(v.Uint()) {
		return nil, errRounded
	}
	return nil, nil
}

func structLoss(v reflect.Value, inAny bool) (names []string, _ error) {
	fields := fieldsOf(v.Type())
	for _, it := range fields.dropped {
		if part, err := v.FieldByIndexErr(it.index); err == nil && !part.IsZero() {
			return []string{it.name}, errDropped
		}
	}
	for _, it := range fields.encoded {
		part, _ := v.FieldByIndexErr(it.index) // Invalid below a nil pointer.
		if names, err := loss(part, inAny); err != nil {
			return append(names, it.name), err
		}
	}
	return nil, nil
}

// encodedLoss checks a value such as a big.Int, whose numbers only its JSON shows.
func encodedLoss(v reflect.Value) error {
	if v.CanAddr() {
		v = v.Addr()
	}
	text, _ := json.Marshal(v.Interface(), Options)
	if json.Unmarshal(text, new(any), Options) != nil {
		return errRounded
	}
	return nil
}

func fitsFloat(n uint64) bool { return bits.Len64(n)-bits.TrailingZeros64(n) <= 53 }

// refuseRounding decodes a number for an any, and leaves other values to the library.
func refuseRounding(dec *jsontext.Decoder, target *any) error {
	if dec.PeekKind() != '0' {
		return errors.ErrUnsupported
	}
	token, err := dec.ReadToken()
	if err != nil {
		return err
	}
	text := token.String()
	number, err := strconv.ParseFloat(text, 64)
	// A large float is written with rounded digits, which give the same float again.
	if err != nil || len(text) > 15 && !strings.ContainsAny(text, ".eE") &&
		text != strconv.FormatFloat(number, 'f', -1, 64) && text != strconv.FormatFloat(number, 'f', 0, 64) {
		return errRounded
	}
	*target = number
	return nil
}

type traits struct {
	encodesItself, pointerEncodesItself bool
	isSafe                              bool // No value of the type loses anything.
}

var traitsByType sync.Map

func traitsOf(t reflect.Type) traits {
	if cached, ok := traitsByType.Load(t); ok {
		return cached.(traits)
	}
	it := traits{encodesItself(t), encodesItself(reflect.PointerTo(t)), isSafe(t, map[reflect.Type]bool{})}
	traitsByType.Store(t, it)
	return it
}

func isSafe(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || encodesItself(t) {
		return true
	}
	seen[t] = true
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Array:
		return isSafe(t.Elem(), seen)
	case reflect.Struct:
		fields := fieldsOf(t)
		return len(fields.dropped) == 0 &&
			!slices.ContainsFunc(fields.encoded, func(it field) bool { return !isSafe(it.typ, seen) })
	}
	return t.Kind() != reflect.Interface
}

func encodesItself(t reflect.Type) bool {
	return t == reflect.TypeFor[time.Duration]() || t == reflect.TypeFor[jsonv1.Number]() ||
		t.Implements(reflect.TypeFor[json.Marshaler]()) ||
		t.Implements(reflect.TypeFor[json.MarshalerTo]()) ||
		t.Implements(reflect.TypeFor[encoding.TextMarshaler]()) ||
		t.Implements(reflect.TypeFor[encoding.TextAppender]())
}
