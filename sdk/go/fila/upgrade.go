package fila

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"tanda.invalid/tanda/internal/link"
)

const (
	maxUpgradeResponse = 64 << 10
	useListeners       = "give the client the addresses of the Fila listeners, in jobs.Options.FilaAddrs or fila.Dial"
	onlyWebSocket      = "; a proxy may pass only WebSocket upgrades, so " + useListeners
)

// upgrade switches a connection from HTTP to Fila.
type upgrade struct {
	url   link.URL
	vhost string
}

// host returns the URL's spelling of addr, or "" if the URL lacks it.
func (u *upgrade) host(addr string) string {
	for _, host := range u.url.Hosts {
		if strings.EqualFold(host, addr) {
			return host
		}
	}
	return ""
}

// run logs in with secret, which is a token or an API key, or else with the login of the URL.
func (u *upgrade) run(socket io.ReadWriter, addr, secret string) error {
	r, err := http.NewRequest(http.MethodGet, u.url.Base(addr)+"/api/tanda/upgrade", nil)
	if err != nil {
		return link.Invalid(err)
	}
	if u.vhost != "" {
		r.URL.RawQuery = url.Values{"vhost": {u.vhost}}.Encode()
	}
	r.Header = http.Header{"Connection": {"upgrade"}, "Upgrade": {"fila"}}
	if secret == "" && u.url.User != "" {
		r.SetBasicAuth(u.url.User, u.url.Password)
	} else if secret = cmp.Or(secret, u.url.Password); secret != "" {
		r.Header.Set("Authorization", "Bearer "+secret)
	}
	if err := r.Write(socket); err != nil {
		return err
	}
	// The buffer cannot take a frame, because the broker is silent until the client's handshake.
	buffered := bufio.NewReader(io.LimitReader(socket, maxUpgradeResponse))
	response, err := http.ReadResponse(buffered, r)
	if err != nil {
		return fmt.Errorf("cannot read an HTTP response; check the URL's scheme and port: %w", err)
	}
	if response.StatusCode == http.StatusSwitchingProtocols {
		return nil
	}
	body, _ := io.ReadAll(response.Body) // The status is enough without it.
	return upgradeRefusal(response.StatusCode, body)
}

// upgradeRefusal chooses the code that makes the pool try another node, retry or give up.
func upgradeRefusal(status int, body []byte) error {
	code, message := link.DecodeRefusal(body)
	message = fmt.Sprintf("%s (HTTP %d)", message, status)
	switch {
	case code == "upgrades_disabled", code == "protocol_disabled", code == "tls_required":
		return &upgradeError{message + "; " + useListeners}
	case status == http.StatusUpgradeRequired, status == http.StatusForbidden && code == "":
		return &upgradeError{message + onlyWebSocket}
	case status == http.StatusBadRequest && code == "":
		return fmt.Errorf("the upgrade to Fila failed: %s", message+onlyWebSocket)
	case status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout:
		return fmt.Errorf("%w: %s", link.ErrGateway, message)
	case status == http.StatusUnauthorized:
		return &Error{Code: Unauthorized, Message: message}
	case status == http.StatusForbidden:
		return &Error{Code: Forbidden, Message: message}
	case status == http.StatusTooManyRequests, status >= http.StatusInternalServerError,
		// A proxy can answer with any status while the broker restarts.
		code == "":
		return fmt.Errorf("the upgrade to Fila failed: %s", message)
	}
	return &upgradeError{message}
}

// upgradeError is a refusal that has no [Code], and that another attempt would get too.
type upgradeError struct{ message string }

func (e *upgradeError) Error() string   { return "the upgrade to Fila was refused: " + e.message }
func (e *upgradeError) Retryable() bool { return false }
