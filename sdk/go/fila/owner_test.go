package fila

import (
	"math"
	"testing"

	"tanda.invalid/tanda/internal/filawire"
)

func TestOwnerLimitsGivenUpDeliveriesAndItsTrailer(t *testing.T) {
	var o owner
	o.nextEpoch(math.MaxInt)
	first := o.worker
	for i := range 2 * maxGivenUp {
		d := &Delivery{ID: ID{byte(i), byte(i >> 8)}, lease: new(leaseState)}
		if o.add(d); i > 0 {
			o.giveUp(d.lease)
		}
	}
	size := len(o.nextEpoch(math.MaxInt))
	if size != ownerBytes+(1+maxGivenUp)*heldBytes || o.held[ID{}] == nil || o.held[ID{1}] != nil {
		t.Fatalf("the trailer has %d bytes", size)
	}
	if o.nextEpoch(size); o.worker != first || o.epoch != 3 {
		t.Fatalf("a trailer that fits led to the epoch %d", o.epoch)
	}
	if size = len(o.nextEpoch(size - 1)); size != ownerBytes || o.worker == first || o.epoch != 1 {
		t.Fatalf("the trailer has %d bytes, and the epoch %d", size, o.epoch)
	}
}

func TestNamesCountTowardsTheSizeOfAFrame(t *testing.T) {
	m := newMux(filawire.HeaderSize + 4 + 3*(1+nameBytes) - 1)
	m.resume = true
	for range 3 {
		m.send(&request{op: filawire.Ack, items: 1, body: []byte("a"), lease: new(leaseState)})
	}
	if len(m.unsent) != 2 || m.unsent[0].items != 2 {
		t.Fatalf("%d batches, the first with %d items", len(m.unsent), m.unsent[0].items)
	}
}
