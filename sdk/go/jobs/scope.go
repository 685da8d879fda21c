package jobs

import (
	"maps"
	"strconv"
	"strings"

	"tanda.invalid/tanda/fila"
)

// scope keeps the keys of different names and tenants apart.
type scope struct{ name, tenant string }

func scopeOf(m fila.Message) scope { return scope{m.Headers[NameHeader], m.FairnessKey} }

// key returns the stored form of a key, which all SDKs use.
func (s scope) key(key string) string { return counted(s.name) + counted(s.tenant) + key }

// rescope moves the keys of m from s to the tenant that a middleware has given m. A key that the
// middleware has replaced stays as it is.
func (s scope) rescope(m fila.Message) fila.Message {
	if m.FairnessKey == s.tenant {
		return m
	}
	prefix, current := s.key(""), scope{s.name, m.FairnessKey}
	if key, ok := strings.CutPrefix(m.IdempotencyKey, prefix); ok {
		m.IdempotencyKey = current.key(key)
	}
	if key, ok := strings.CutPrefix(m.Headers[uniqueHeader], prefix); ok {
		m.Headers = maps.Clone(m.Headers) // The middleware may send its message again.
		m.Headers[uniqueHeader] = current.key(key)
	}
	return m
}

func counted(text string) string { return strconv.Itoa(len(text)) + ":" + text + ":" }

// cutCounted is the inverse of counted.
func cutCounted(text string) (value, rest string, ok bool) {
	digits, rest, _ := strings.Cut(text, ":")
	size, err := strconv.ParseUint(digits, 10, 31)
	if err != nil || int(size) >= len(rest) || rest[size] != ':' {
		return "", "", false
	}
	return rest[:size], rest[size+1:], true
}
