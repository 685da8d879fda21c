package jobs

import (
	"bytes"
	"fmt"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/jsonfield"
)

func encode[Args any](queue string, args Args) (fila.Message, error) {
	m, err := fila.JSON(queue, args)
	if err == nil {
		err = checkArgs(m.Payload, &args)
	} else if field := jsonfield.Unencodable(args); field != "" {
		err = fmt.Errorf("the field %q has no JSON form: %w", field, err)
	}
	return m, err
}

// decode returns a permanent error if the payload does not fit.
func decode[Args any](d *fila.Delivery, args *Args) error {
	if err := d.JSON(args); err != nil {
		return err
	}
	return fila.Permanent(checkArgs(d.Payload, args))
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
