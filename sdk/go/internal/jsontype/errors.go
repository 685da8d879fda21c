package jsontype

import (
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

// With this option, an error has its position. It also refuses some types that version 1 accepts,
// so only the repetition of a failed call uses it.
var withPosition = jsonv1.ReportErrorsWithLegacySemantics(false)

// MarshalError says why value cannot be encoded, and names the field.
func MarshalError(value any, options json.Options) error {
	_, err := json.Marshal(value, options, withPosition)
	pointer, cause := position(err)
	if path, _ := resolve(reflect.TypeOf(value), pointer); path != "" {
		return fmt.Errorf("the field %q has no JSON form: %w", path, cause)
	}
	return fmt.Errorf("the type %T has no JSON form: %w", value, cause)
}

// Mismatch says which field of t refuses the payload. The decoder's own text may quote a value.
func Mismatch(t reflect.Type, payload []byte, options json.Options) (text string) {
	text = fmt.Sprintf("the payload does not fit the type %v", t)
	defer func() { recover() }() // An UnmarshalJSON may need a value that its caller has prepared.
	pointer, cause := position(json.Unmarshal(payload, reflect.New(t).Interface(), options, withPosition))
	if path, fieldType := resolve(t, pointer); errors.Is(cause, errRounded) {
		text += fmt.Sprintf(": the field %q %v", path, cause)
	} else if path != "" {
		text += fmt.Sprintf(": the field %q needs %v", path, fieldType)
	}
	return text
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
