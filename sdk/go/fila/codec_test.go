package fila

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/testenv"
)

type (
	result[T any] struct {
		Status Code
		Value  T
	}
	pair[A, B any] struct {
		First  A
		Second B
	}
	short[T any] struct {
		Items []T `wire:"short"`
	}
	lease = pair[string, ID]
	none  = struct{}
)

// layouts has the body of each opcode, in the client's own types wherever it has one.
var layouts = map[string]any{
	"Handshake": handshake{}, "HandshakeOk": handshakeReply{}, "Error": Error{},
	"Ping": none{}, "Pong": none{}, "Disconnect": none{}, "CancelConsume": none{}, "Credit": uint32(0),
	"Enqueue": []Message{}, "EnqueueResult": pair[[]result[Receipt], short[routeHint]]{},
	"Consume": pair[pair[string, uint32], short[Throttle]]{}, "ConsumeOk": "", "Delivery": []Delivery{},
	"Ack": []lease{}, "AckResult": []Code{},
	"Nack": []pair[lease, pair[string, *time.Duration]]{}, "NackResult": []Code{},
	"ExtendLease": []pair[lease, time.Duration]{}, "ExtendLeaseResult": []result[time.Time]{},
	"CreateQueue": QueueConfig{}, "CreateQueueResult": result[string]{},
	"UpdateQueue": struct {
		Queue                      string
		OnEnqueue, OnFailure       scriptChange
		Visibility, Dedup          *time.Duration
		MaxAttempts                *uint32
		Backoff                    *Backoff
		BackoffInitial, BackoffMax *time.Duration
		Durability                 *Durability
		ReclaimGrace               *time.Duration
		ParkDeadLetterAfter        *uint32
	}{}, "UpdateQueueResult": Code(0),
	"DeleteQueue": "", "DeleteQueueResult": Code(0),
	"GetStats": "", "GetStatsResult": result[QueueStats]{},
	"ListQueues": none{}, "ListQueuesResult": result[QueueList]{},
	"SetConfig": pair[string, string]{}, "SetConfigResult": Code(0),
	"GetConfig": "", "GetConfigResult": result[string]{},
	"ListConfig": "", "ListConfigResult": result[[]pair[string, string]]{},
	"Redrive": pair[string, pair[uint64, Reclassify]]{}, "RedriveResult": result[RedriveResult]{},
	"CreateApiKey": pair[string, pair[time.Time, bool]]{}, "CreateApiKeyResult": result[NewAPIKey]{},
	"RevokeApiKey": "", "RevokeApiKeyResult": Code(0),
	"ListApiKeys": none{}, "ListApiKeysResult": result[[]APIKey]{},
	"SetAcl": pair[string, []Permission]{}, "SetAclResult": Code(0),
	"GetAcl": "", "GetAclResult": result[ACL]{},
	"GetThrottleStats": pair[string, uint32]{}, "GetThrottleStatsResult": result[ThrottleStats]{},
	"GetThrottleBucket": pair[string, Bucket]{}, "GetThrottleBucketResult": result[BucketStats]{},
	"GetRoutes": []string{}, "GetRoutesResult": result[[]Route]{},
	"DrainNode": pair[uint64, bool]{}, "DrainNodeResult": Code(0),
	"MoveQueueLeader": pair[string, uint64]{}, "MoveQueueLeaderResult": Code(0),
	"SetRebalancing": pair[Rebalancing, time.Duration]{}, "SetRebalancingResult": Code(0),
	"GetClusterStatus": none{}, "GetClusterStatusResult": result[ClusterStatus]{},
}

var codeNames = map[string]Code{
	"Ok": 0, "QueueNotFound": QueueNotFound, "MessageNotFound": MessageNotFound, "NotLeader": NotLeader,
	"QueueAlreadyExists": QueueAlreadyExists, "InvalidFrame": InvalidFrame, "ImmutableSetting": ImmutableSetting,
	"InvalidConfigValue": InvalidConfigValue, "ApiKeyNotFound": APIKeyNotFound,
	"ThrottleNotFound": ThrottleNotFound, "NodeNotFound": NodeNotFound,
}

// inexact names the vectors that the client encodes differently, because it omits optional fields
// that are zero and does not order maps.
var inexact = []string{
	"enqueue two messages with everything set", "create a queue with everything set", "error with metadata",
}

func decodeAs(opcode string, body []byte) (reflect.Value, []byte, error) {
	v := reflect.New(reflect.TypeOf(layouts[opcode]))
	rest, err := filawire.Decode(body, v.Interface())
	return v.Elem(), rest, err
}

func TestVectors(t *testing.T) {
	frames, malformed := testenv.Vectors(t, "fila")
	for _, vector := range frames {
		t.Run(vector.Name, func(t *testing.T) {
			f, complete, err := new(filawire.Assembler).Add(vector.Frame[4:])
			if !complete || err != nil || f.ID != vector.RequestID || fmt.Sprintf("0x%02X", f.Op) != vector.Number {
				t.Fatalf("frame %+v, error %v", f, err)
			}
			v, rest, err := decodeAs(vector.Opcode, append(slices.Clone(f.Body), "new"...))
			if err != nil || string(rest) != "new" {
				t.Fatalf("rest %q, error %v", rest, err)
			}
			want := jsonScalars(vector.Fields)
			if got := scalars(v); !slices.Equal(got, want) {
				t.Errorf("decoded %q, want %q", got, want)
			}
			for n := range f.Body {
				if _, _, err := decodeAs(vector.Opcode, f.Body[:n]); err == nil {
					t.Errorf("accepted the first %d bytes", n)
				}
			}
			f.Body = encode(v.Interface())
			if again, _, err := decodeAs(vector.Opcode, f.Body); err != nil || !slices.Equal(scalars(again), want) {
				t.Errorf("the round trip gave %q, error %v", scalars(again), err)
			}
			if got := f.Append(nil, 1<<20); !bytes.Equal(got, vector.Frame) && !slices.Contains(inexact, vector.Name) {
				t.Errorf("encoded %x, want %x", got, vector.Frame)
			}
		})
	}
	for _, vector := range malformed {
		if _, _, err := decodeAs(vector.Opcode, vector.Body); err == nil {
			t.Errorf("accepted %q", vector.Name)
		}
	}
}

func TestUnencodableMessages(t *testing.T) {
	for field, m := range map[string]Message{
		"Queue":       {Queue: strings.Repeat("q", 1<<16)},
		"Headers":     {Headers: map[string]string{"k": "\xff"}},
		"Delay":       {Delay: -1},
		"FairnessKey": {FairnessKey: "\xff"},
	} {
		r := new(request)
		err := r.add(m)
		if !errors.Is(err, tanda.ErrInvalid) || !strings.Contains(err.Error(), field) || len(r.body) > 0 {
			t.Errorf("%s: error %v, %d bytes", field, err, len(r.body))
		}
	}
}

// FuzzReplies gives arbitrary bytes to every layout, and to a mux with requests in flight.
func FuzzReplies(f *testing.F) {
	frames, _ := testenv.Vectors(f, "fila")
	for _, vector := range frames {
		f.Add([]byte(vector.Frame[4:]))
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		frame, complete, _ := (&filawire.Assembler{Limit: 100}).Add(raw)
		if !complete {
			return
		}
		for opcode := range layouts {
			if _, rest, err := decodeAs(opcode, frame.Body); err == nil && !bytes.HasSuffix(frame.Body, rest) {
				t.Fatalf("%s left %x", opcode, rest)
			}
		}
		m := newMux(1 << 20)
		for _, op := range []filawire.Op{filawire.Enqueue, filawire.Ack, filawire.Extend} {
			m.send(&request{op: op, items: 1})
		}
		m.flush(nil)
		m.receive(frame)
	})
}

func encode(values ...any) []byte {
	body, err := filawire.Append(nil, values...)
	if err != nil {
		panic(err)
	}
	return body
}

// scalars lists the values in v that are not zero, in the notation of the vectors.
func scalars(v reflect.Value) (list []string) {
	if v.IsZero() || !v.CanInterface() {
		return nil
	}
	switch value := v.Interface().(type) {
	case time.Duration:
		return []string{fmt.Sprint(value.Milliseconds())}
	case time.Time:
		return []string{fmt.Sprint(value.UnixMilli())}
	case ID:
		return []string{hex.EncodeToString(value[:])}
	case []byte:
		return nonzero(hex.EncodeToString(value))
	case map[string]string:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			list = append(list, nonzero(key, value[key])...)
		}
		return list
	}
	switch v.Kind() {
	case reflect.Pointer:
		return scalars(v.Elem())
	case reflect.Struct:
		for _, field := range v.Fields() {
			list = append(list, scalars(field)...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			list = append(list, scalars(v.Index(i))...)
		}
	case reflect.String:
		return []string{v.String()}
	case reflect.Bool:
		return []string{"1"}
	default:
		return []string{fmt.Sprintf("%d", v.Interface())}
	}
	return list
}

// jsonScalars is scalars for the fields of a vector.
func jsonScalars(raw json.RawMessage) (list []string) {
	var pairs [][]string
	if json.Unmarshal(raw, &pairs) == nil {
		slices.SortFunc(pairs, slices.Compare)
		return nonzero(slices.Concat(pairs...)...)
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	switch token, _ := d.Token(); token {
	case json.Delim('{'), json.Delim('['):
		for d.More() {
			if token == json.Delim('{') {
				d.Token()
			}
			var value json.RawMessage
			d.Decode(&value)
			list = append(list, jsonScalars(value)...)
		}
		return list
	case true:
		return []string{"1"}
	case false:
		return nil
	default:
		if code, ok := codeNames[fmt.Sprint(token)]; ok {
			token = uint8(code)
		}
		return nonzero(fmt.Sprint(token))
	}
}

func nonzero(values ...string) []string {
	return slices.DeleteFunc(values, func(s string) bool { return strings.Trim(s, "0") == "" })
}
