package fila

import (
	"fmt"
	"io"
	"time"
)

// APIKey describes an API key.
type APIKey struct {
	ID, Name  string
	CreatedAt time.Time
	// ExpiresAt is zero if the key never expires.
	ExpiresAt  time.Time
	Superadmin bool
}

// NewAPIKey is the result of [Admin.CreateAPIKey]. The broker reveals the secret only once.
type NewAPIKey struct {
	ID         string
	Secret     Secret
	Superadmin bool
}

// Secret is the secret of an API key. Packages fmt, log/slog and encoding/json redact it; convert
// it to a string to use it.
type Secret string

// Format implements [fmt.Formatter].
func (Secret) Format(f fmt.State, _ rune) { io.WriteString(f, "[redacted]") }

// MarshalText implements [encoding.TextMarshaler].
func (Secret) MarshalText() ([]byte, error) { return []byte("[redacted]"), nil }

// ACL has the permissions of an API key.
type ACL struct {
	KeyID       string
	Superadmin  bool
	Permissions []Permission
}

// Permission grants one kind of access.
type Permission struct {
	// Kind is "produce", "consume", "track" or "admin".
	Kind string
	// Pattern is a glob over queue names.
	Pattern string
}
