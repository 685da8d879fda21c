package fila

import (
	"encoding/binary"

	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/hook"
)

// itemValue is the encoded result of an ack, or the encoded progress of an extension
// (docs/reference/reports.md). Nil is no value.
type itemValue []byte

const (
	valueNone = iota
	valueJSON
	valueMissing
)

func init() { hook.SetResult, hook.SetProgress = setResult, setProgress }

// setResult gives the delivery's ack a result, or else a text that says why there is none.
func setResult(d *Delivery, json []byte, whyMissing string) {
	if whyMissing == "" {
		d.lease.result.Store(newItemValue(valueJSON, json))
	} else {
		d.lease.result.Store(newItemValue(valueMissing, []byte(whyMissing)))
	}
}

// setProgress gives all later extensions a value, and lets the worker send one now.
func setProgress(d *Delivery, json []byte) {
	d.lease.progress.Store(newItemValue(valueJSON, json))
	d.lease.sendProgress()
}

func newItemValue(kind byte, data []byte) *itemValue {
	head := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(data)))
	return new(itemValue(append(head, data...)))
}

// value is read for each attempt, so that a retry cannot replace a newer progress.
func (r *request) value() itemValue {
	var value *itemValue
	switch r.op {
	case filawire.Ack:
		value = r.lease.result.Load()
	case filawire.Extend:
		value = r.lease.progress.Load()
	}
	if value == nil {
		return nil
	}
	return *value
}

// trailer follows the items of a frame. It names the delivery of each. If any item has a value, it
// also has a value for each.
type trailer struct{ names, values []byte }

// sizeWith returns the size after a call of add.
func (t *trailer) sizeWith(value itemValue) int {
	size := len(t.names) + nameBytes
	if value == nil && t.values == nil {
		return size
	}
	return size + max(len(t.values), len(t.names)/nameBytes) + max(len(value), 1)
}

func (t *trailer) add(name deliveryName, value itemValue) {
	switch {
	case value != nil && t.values == nil:
		t.values = append(make([]byte, len(t.names)/nameBytes), value...)
	case value != nil:
		t.values = append(t.values, value...)
	case t.values != nil:
		t.values = append(t.values, valueNone)
	}
	t.names = name.append(t.names)
}

func (t *trailer) append(buf []byte) []byte { return append(append(buf, t.names...), t.values...) }
