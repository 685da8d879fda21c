package firemq

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/internal/testenv"
)

// decode reads a frame with its length prefix into the header type of its op.
func decode(raw []byte) (f firewire.Frame, header any, err error) {
	if raw, err = link.ReadFrame(bytes.NewReader(raw), firewire.MaxHandshake); err == nil {
		f, err = firewire.Split(raw)
	}
	switch op := f.Op; {
	case op == firewire.Hello:
		header = new(hello)
	case op == firewire.Welcome:
		header = new(welcome)
	case op == firewire.Publish:
		header = new(publish)
	case op == firewire.Ack || op == firewire.Nack:
		header = new(settlement)
	case op >= firewire.DeclareExchange && op <= firewire.Unbind,
		op >= firewire.Subscribe && op <= firewire.Credit, op == firewire.Get:
		header = new(request)
	default:
		header = new(event)
	}
	if err == nil {
		err = f.Decode(header)
	}
	return f, header, err
}

func TestVectors(t *testing.T) {
	frames, malformed := testenv.Vectors(t, "firemq")
	for _, vector := range frames {
		t.Run(vector.Name, func(t *testing.T) {
			f, header, err := decode(vector.Frame)
			if err != nil || fmt.Sprintf("0x%02X", f.Op) != vector.Number || !bytes.Equal(f.Payload, vector.Payload) {
				t.Fatalf("frame %+v, error %v", f, err)
			}
			var want map[string]any
			d := json.NewDecoder(bytes.NewReader(vector.Header))
			d.UseNumber()
			if err := d.Decode(&want); err != nil {
				t.Fatal(err)
			}
			compare(t, reflect.ValueOf(header).Elem(), want)
			for n := 1; n < len(f.Header); n++ {
				if (firewire.Frame{Header: f.Header[:n]}).Decode(new(event)) == nil {
					t.Errorf("accepted the first %d bytes of the header", n)
				}
			}
			encoded, err := firewire.Append(nil, f.Op, header, f.Payload, firewire.MaxHandshake)
			if again, same, _ := decode(encoded); !reflect.DeepEqual(same, header) || !bytes.Equal(again.Payload, f.Payload) {
				t.Errorf("the round trip gave %+v, error %v", same, err)
			}
		})
	}
	for _, vector := range malformed {
		if _, _, err := decode(vector.Frame); err == nil {
			t.Errorf("accepted %q", vector.Name)
		}
	}
}

// compare checks each field of a header against the vector, which may have more.
func compare(t *testing.T, header reflect.Value, want map[string]any) {
	for i := range header.NumField() {
		key, field := header.Type().Field(i).Tag.Get("fire"), header.Field(i)
		got := field.Interface()
		switch value := got.(type) {
		case time.Duration:
			got = value.Milliseconds()
		case time.Time:
			got = value.Unix()
		case Code:
			got = int(value)
		}
		nested, _ := want[key].(map[string]any)
		switch {
		case want[key] == nil && field.IsZero():
		case nested != nil && field.Kind() == reflect.Struct:
			compare(t, field, nested)
		case fmt.Sprint(got) != fmt.Sprint(native(want[key])):
			t.Errorf("%s is %v, want %v", key, got, native(want[key]))
		}
	}
}

// native resolves the notation of the vectors for what JSON lacks.
func native(value any) any {
	unhex := func(text any) []byte {
		b, _ := hex.DecodeString(text.(string))
		return b
	}
	if items, ok := value.([]any); ok {
		items = slices.Clone(items)
		for i := range items {
			items[i] = native(items[i])
		}
		return items
	}
	object, ok := value.(map[string]any)
	if !ok {
		return value
	}
	entries := Table{}
	for key, item := range object {
		switch list, _ := item.([]any); key {
		case "$bin":
			return unhex(item)
		case "$ext":
			kind, _ := list[0].(json.Number).Int64()
			if kind != -1 {
				return Extension{Type: int8(kind), Data: unhex(list[1])}
			}
			var bits int64
			fmt.Sscanf(list[1].(string), "%x", &bits)
			return time.Unix(bits&(1<<34-1), bits>>34)
		case "$map":
			for _, pair := range list {
				entries[fmt.Sprint(native(pair.([]any)[0]))] = native(pair.([]any)[1])
			}
		default:
			entries[key] = native(item)
		}
	}
	return entries
}

func TestUnencodableMessagesLeaveTheBufferUnchanged(t *testing.T) {
	cycle := Table{}
	cycle["self"] = cycle
	for name, header := range map[string]*publish{
		"cycle":     {Headers: cycle},
		"type":      {Headers: Table{"f": func() {}}},
		"not UTF-8": {Key: "\xff"},
		"oversized": {Key: string(make([]byte, 1000))},
	} {
		if buf, err := firewire.Append([]byte("kept"), firewire.Publish, header, nil, 1000); err == nil || string(buf) != "kept" {
			t.Errorf("%s: %d bytes, error %v", name, len(buf), err)
		}
	}
}

// FuzzSession gives an arbitrary frame to a session with a publish in flight. A header that the
// client can decode must also survive a round trip.
func FuzzSession(f *testing.F) {
	frames, malformed := testenv.Vectors(f, "firemq")
	for _, vector := range append(frames, malformed...) {
		f.Add([]byte(vector.Frame[4:]))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		frame, err := firewire.Split(raw)
		if err != nil {
			return
		}
		s := newSession(1<<20, 10, slog.New(slog.DiscardHandler))
		s.publish(t.Context(), &publish{}, nil, &Confirmation{done: make(chan struct{})})
		s.receive(frame)
		var e event
		if frame.Decode(&e) == nil {
			encoded, err := firewire.Append(nil, firewire.Deliver, &e, nil, link.MaxMessage)
			if err == nil {
				frame, _ = firewire.Split(encoded[4:])
				err = frame.Decode(new(event))
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}
