package jsontype

import (
	"bytes"
	jsonv1 "encoding/json"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// maxNames shortens the path of a cycle.
const maxNames = 16

// maxDepth is the limit of package jsontext, which exports neither the value nor its error.
const maxDepth = 10_000

// TooDeep describes a payload for which [IsTooDeep] is true.
var TooDeep = fmt.Sprintf("the payload's JSON is nested more than %d levels deep; flatten it", maxDepth)

// With this option, an error has its position. It also refuses some types that version 1 accepts,
// so only the repetition of a failed call uses it.
var withPosition = jsonv1.ReportErrorsWithLegacySemantics(false)

// FormError names the field of a value that cannot be encoded.
type FormError struct {
	Problem string
	Cause   error // It may quote the value.
}

func (e *FormError) Error() string { return fmt.Sprintf("%s: %v", e.Problem, e.Cause) }
func (e *FormError) Unwrap() error { return e.Cause }

// Marshal encodes a value with [Options]. It returns a [*FormError], or the error of [Loss].
func Marshal(value any) ([]byte, error) {
	text, err := json.Marshal(value, Options)
	if err == nil {
		return text, Loss(value)
	}
	_, err = json.Marshal(value, Options, withPosition)
	pointer, cause := position(err)
	path, _ := resolve(reflect.TypeOf(value), pointer)
	return nil, &FormError{subject(path) + " has no JSON form", cause}
}

// Mismatch says which field of t refuses the payload. The decoder's own text may quote a value.
func Mismatch(t reflect.Type, payload []byte, options json.Options) (text string) {
	text = fmt.Sprintf("the payload does not fit the type %v", t)
	defer func() { recover() }() // An UnmarshalJSON may need a value that its caller has prepared.
	pointer, cause := position(json.Unmarshal(payload, reflect.New(t).Interface(), options, withPosition))
	path, fieldType := resolve(t, pointer)
	if errors.Is(cause, errRounded) {
		text += fmt.Sprintf(": %s %v", subject(path), cause)
	} else if path != "" {
		text += fmt.Sprintf(": %s needs %v", subject(path), fieldType)
	}
	return text
}

// IsTooDeep reports whether the decoder stops at its limit of nesting.
func IsTooDeep(payload []byte) bool {
	dec := jsontext.NewDecoder(bytes.NewBuffer(payload), jsontext.AllowDuplicateNames(true))
	for {
		kind := dec.PeekKind()
		if _, err := dec.ReadToken(); err != nil {
			return dec.StackDepth() == maxDepth && (kind == '{' || kind == '[')
		}
	}
}

func subject(path string) string {
	if path == "" {
		return "a value"
	}
	return fmt.Sprintf("the field %q", path)
}

func position(err error) (_ jsontext.Pointer, cause error) {
	if it, ok := errors.AsType[*json.SemanticError](err); ok && it.Err != nil {
		return it.JSONPointer, it.Err
	} else if ok {
		return it.JSONPointer, fmt.Errorf("unsupported type %v", it.GoType)
	} else if it, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return it.JSONPointer, it.Err
	}
	return "", err
}

// resolve returns the path and the type at pointer. It ends at an interface.
func resolve(t reflect.Type, pointer jsontext.Pointer) (path string, _ reflect.Type) {
	var names []string
	for token := range pointer.Tokens() {
		part, ok := partOf(indirect(t), token)
		if !ok || len(names) == maxNames {
			break
		} else if part.name != "" {
			names = append(names, part.name)
		}
		t = part.typ
	}
	return strings.Join(names, "."), indirect(t)
}

// partOf returns a field of a struct, or the items of a collection as a field without a name.
func partOf(t reflect.Type, name string) (field, bool) {
	switch t.Kind() {
	case reflect.Struct:
		return fieldsOf(t).find(name)
	case reflect.Map, reflect.Slice, reflect.Array:
		return field{typ: t.Elem()}, true
	}
	return field{}, false
}
