package filawire

import (
	"bytes"
	"testing"

	"tanda.invalid/tanda/internal/link"
)

func TestContinuationFramesRoundTrip(t *testing.T) {
	a := Assembler{Limit: 40}
	for size := range 41 {
		sent := Frame{Enqueue, 7, bytes.Repeat([]byte{byte(size)}, size)}
		for r := bytes.NewReader(sent.Append(nil, 16)); r.Len() > 0; {
			raw, err := link.ReadFrame(r, 16)
			if err != nil {
				t.Fatal(err)
			}
			f, complete, err := a.Add(raw)
			if err != nil || complete != (r.Len() == 0) || complete && !bytes.Equal(f.Body, sent.Body) {
				t.Fatalf("size %d: frame %v, complete %v, error %v", size, f, complete, err)
			}
		}
	}
}

func TestAssemblerLimits(t *testing.T) {
	part := func(op Op, id int, body string) []byte {
		return append([]byte{byte(op), continuation, 0, 0, byte(id >> 8), byte(id)}, body...)
	}
	var many [][]byte
	for id := range maxPartial + 1 {
		many = append(many, part(Delivery, id, ""))
	}
	for name, frames := range map[string][][]byte{
		"short":          {{1, 0, 0}},
		"total size":     {part(Delivery, 1, "123456"), part(Delivery, 2, "12345")},
		"changed opcode": {part(Delivery, 1, ""), part(Error, 1, "")},
		"requests":       many,
	} {
		a := Assembler{Limit: 10}
		for i, raw := range frames {
			if _, _, err := a.Add(raw); (err != nil) != (i == len(frames)-1) {
				t.Errorf("%s: frame %d gave the error %v", name, i, err)
			}
		}
	}
}
