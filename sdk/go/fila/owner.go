package fila

import (
	"crypto/rand"
	"encoding/binary"
	"math"
	"sync"
)

const (
	maxHeld    = 1 << 16 // The broker's limit for the deliveries that a Consume names.
	maxGivenUp = 1024

	ownerBytes = 8 + 4 + 4
	heldBytes  = 16 + 4 + 4 + 4
	nameBytes  = 8 + 4 + 4 + 4
)

// deliveryName distinguishes a delivery from the other deliveries of its message.
type deliveryName struct {
	worker                   uint64
	epoch, attempt, redrives uint32
}

func (n deliveryName) append(buf []byte) []byte {
	return n.appendCounts(binary.BigEndian.AppendUint64(buf, n.worker))
}

func (n deliveryName) appendCounts(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, n.epoch)
	buf = binary.BigEndian.AppendUint32(buf, n.attempt)
	return binary.BigEndian.AppendUint32(buf, n.redrives)
}

// owner identifies a subscription across reconnects, and has the deliveries whose leases the broker
// may still hold. The broker requeues any lease that the next Consume omits, as never received.
type owner struct {
	mu      sync.Mutex
	worker  uint64
	epoch   uint32 // The number of Consume frames so far.
	held    map[ID]*leaseState
	givenUp []*leaseState // Oldest first. Nothing will settle these, so their number needs a limit.
}

// nextEpoch returns the trailer of a Consume, which has at most room bytes. The previous stream
// must have ended.
func (o *owner) nextEpoch(room int) []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.worker == 0 || o.epoch == math.MaxUint32 ||
		len(o.held) > maxHeld || ownerBytes+len(o.held)*heldBytes > room {
		// A new worker has no leases, so the broker leaves those of the former one to expire.
		o.worker, o.epoch, o.held, o.givenUp = randomWorker(), 0, map[ID]*leaseState{}, nil
	}
	o.epoch++
	buf := binary.BigEndian.AppendUint64(nil, o.worker)
	buf = binary.BigEndian.AppendUint32(buf, o.epoch)
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(o.held)))
	for id, l := range o.held {
		buf = l.name.appendCounts(append(buf, id[:]...))
	}
	return buf
}

func randomWorker() uint64 {
	var random [8]byte
	rand.Read(random[:])
	return max(1, binary.BigEndian.Uint64(random[:]))
}

// add names a delivery of the current epoch. It replaces an earlier delivery of the message.
func (o *owner) add(d *Delivery) {
	o.mu.Lock()
	defer o.mu.Unlock()
	l := d.lease
	l.owner, l.id, l.name = o, d.ID, deliveryName{o.worker, o.epoch, d.Attempt, d.Redrives}
	o.held[d.ID] = l
}

// repeatProgress sends each progress again, because a new leader or a restarted broker has none.
func (o *owner) repeatProgress() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, l := range o.held {
		l.sendProgress()
	}
}

// remove forgets a lease that the broker no longer holds.
func (o *owner) remove(l *leaseState) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.removeLocked(l)
}

func (o *owner) removeLocked(l *leaseState) {
	if o.held[l.id] == l {
		delete(o.held, l.id)
	}
}

// giveUp records that the client has stopped trying to settle a lease.
func (o *owner) giveUp(l *leaseState) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.held[l.id] != l || l.givenUp {
		return
	}
	l.givenUp = true
	if o.givenUp = append(o.givenUp, l); len(o.givenUp) > maxGivenUp {
		o.removeLocked(o.givenUp[0])
		o.givenUp = o.givenUp[1:]
	}
}
