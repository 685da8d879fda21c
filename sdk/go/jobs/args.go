package jobs

import (
	"bytes"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/jsontype"
)

var withoutUnknown = json.JoinOptions(jsontype.Options, json.RejectUnknownMembers(true))

// unknownArgument is the error for a job that needs a newer worker. The broker parses its text.
type unknownArgument struct{ path, job string }

func (e *unknownArgument) Error() string {
	return fmt.Sprintf("the worker does not know the argument %q of the job %q", e.path, e.job)
}

func encode[Args any](queue string, args Args) (fila.Message, error) {
	payload, err := jsontype.Marshal(args)
	if err != nil {
		return fila.Message{}, err
	}
	headers := map[string]string{"content-type": "application/json"}
	return fila.Message{Queue: queue, Headers: headers, Payload: payload}, checkArgs(payload, &args)
}

// decode returns an [*unknownArgument], or a permanent error if the payload does not fit.
func decode[Args any](p *policy, payload []byte, args *Args) error {
	if json.Unmarshal(payload, args, withoutUnknown) == nil {
		return fila.Permanent(checkArgs(payload, args))
	} else if !jsontext.Value(payload).IsValid(jsontext.AllowDuplicateNames(true)) {
		if jsontype.IsTooDeep(payload) {
			return fila.Permanent(errors.New(jsontype.TooDeep))
		}
		return fila.Permanent(errors.New("the payload is not valid JSON in UTF-8"))
	}
	*args = *new(Args)
	err := json.Unmarshal(payload, args, jsontype.Options)
	t := reflect.TypeFor[Args]()
	if path, found := jsontype.Unknown(t, payload, p.formerArguments); found {
		return &unknownArgument{path, p.name}
	} else if err != nil {
		return fila.Permanent(errors.New(jsontype.Mismatch(t, payload, jsontype.Options)))
	}
	return fila.Permanent(checkArgs(payload, args))
}

type validator interface{ Validate() error }

func checkArgs[Args any](payload []byte, args *Args) error {
	if !bytes.HasPrefix(bytes.TrimSpace(payload), []byte("{")) {
		return fmt.Errorf("the arguments of type %T are no JSON object", *args)
	}
	v, ok := any(args).(validator)
	if !ok { // Args may be a pointer.
		v, ok = any(*args).(validator)
	}
	if ok {
		if err := v.Validate(); err != nil {
			return fmt.Errorf("the arguments are invalid: %w", err)
		}
	}
	return nil
}
