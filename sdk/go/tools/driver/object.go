package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"log"
	"os"
	"slices"
	"strconv"
	"time"

	"tanda.invalid/tanda"
)

// object is a JSON object. Its methods return the zero value for a missing key.
type object map[string]any

func get[T any](a object, key string) T {
	value, _ := a[key].(T)
	return value
}

func (a object) string(key string) string { return get[string](a, key) }
func (a object) bool(key string) bool     { return get[bool](a, key) }
func (a object) int(key string) int       { return int(get[float64](a, key)) }
func (a object) uint32(key string) uint32 { return uint32(a.int(key)) }
func (a object) object(key string) object { return get[map[string]any](a, key) }

func (a object) ms(key string) time.Duration {
	return time.Duration(a.int(key)) * time.Millisecond
}

func (a object) bytes(key string) []byte { return must(base64.StdEncoding.DecodeString(a.string(key))) }
func (a object) nodeID() uint64          { return must(strconv.ParseUint(a.string("node_id"), 10, 64)) }

func (a object) objects(key string) []object {
	return each(get[[]any](a, key), func(v any) object { return v.(map[string]any) })
}

func (a object) strings(key string) []string {
	return each(get[[]any](a, key), func(v any) string { return v.(string) })
}

// enum returns the position of the value among names, or 0 if it is missing.
func (a object) enum(key string, names ...string) uint8 {
	return uint8(max(0, slices.Index(names, a.string(key))))
}

func (a object) tls() *tls.Config {
	files := a.object("tls")
	if files == nil {
		return nil
	}
	config := &tls.Config{}
	if ca := files.string("ca"); ca != "" {
		config.RootCAs = x509.NewCertPool()
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(ca)))
	}
	if cert := files.string("cert"); cert != "" {
		config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(cert, files.string("key")))}
	}
	return config
}

func (a object) reconnect() tanda.Reconnect {
	r := a.object("reconnect")
	return tanda.Reconnect{
		Disabled: a["reconnect"] == false,
		MinDelay: r.ms("initial_ms"), MaxDelay: r.ms("max_ms"), Wait: r.ms("wait_ms"),
		OnChange: func(state tanda.State, _ error) {
			emit(object{"event": "state", "client": a["client"], "state": state})
		},
	}
}

func each[T, U any](items []T, convert func(T) U) []U {
	converted := make([]U, len(items))
	for i, item := range items {
		converted[i] = convert(item)
	}
	return converted
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func unixMS(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func decimal(n uint64) string { return strconv.FormatUint(n, 10) }
