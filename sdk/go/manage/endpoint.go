package manage

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"tanda.invalid/tanda/internal/link"
)

const (
	maxResponse = 16 << 20
	// maxConnections applies to each host. All SDKs use this value.
	maxConnections = 8
	// idleTimeout is below that of the broker and of common proxies. If they closed a connection
	// just as a change is sent on it, the outcome of that change would be unknown.
	idleTimeout = 2 * time.Second
)

// endpoint exchanges JSON with the HTTP listeners of one broker or cluster.
type endpoint struct {
	bases   []string
	hosts   hosts // In the order of bases.
	header  http.Header
	tokens  *link.TokenCache
	timeout time.Duration
	// Unlike an [http.Client], a transport follows no redirect.
	transport *http.Transport
}

type request struct {
	method string
	path   []string // Not yet escaped.
	query  url.Values
	body   any
}

func newEndpoint(base string, opts *Options) (*endpoint, error) {
	header := http.Header{"Content-Type": {"application/json"}}
	u, err := link.ParseURL(base)
	switch {
	case err != nil, strings.Contains(base, "@"):
		// The error omits the URL, which may contain a password.
		return nil, invalid("expected a URL of the form http(s)://host:port, without a user or a query")
	case opts.TLS != nil && !u.TLS:
		return nil, invalid("TLS has no effect on an http URL; use https")
	case opts.Timeout < 0:
		return nil, invalid("Timeout is %v, but must not be negative", opts.Timeout)
	case opts.APIKey != "" && opts.Username != "", opts.Password != "" && opts.Username == "":
		return nil, invalid("the credentials are ambiguous; set APIKey, or Username and Password")
	case opts.Token != nil && (opts.APIKey != "" || opts.Username != ""):
		return nil, invalid("the credentials are ambiguous; set Token without APIKey or Username")
	case strings.ContainsFunc(string(opts.APIKey), unicode.IsControl):
		return nil, invalid("APIKey has a control character; remove any line break")
	case opts.APIKey != "":
		header.Set("Authorization", "Bearer "+string(opts.APIKey))
	case opts.Username != "":
		header.Set("Authorization", link.BasicAuth(opts.Username, string(opts.Password)))
	}
	timeout := link.Default(opts.Timeout, 30*time.Second)
	// If a reused connection fails, net/http repeats a GET, or a request of which it has sent nothing.
	transport := &http.Transport{
		TLSClientConfig: opts.TLS, TLSHandshakeTimeout: timeout, IdleConnTimeout: idleTimeout,
		MaxConnsPerHost: maxConnections, MaxIdleConnsPerHost: maxConnections,
	}
	transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		return link.Dialer[net.Conn]{
			Addrs:   []string{addr},
			Timeout: timeout,
			Open:    func(ctx context.Context, a *link.Attempt) (net.Conn, error) { return a.Connect(ctx, 0) },
			Discard: func(c net.Conn) { c.Close() },
		}.Dial(ctx)
	}
	tokens := link.NewTokenCache(opts.Token, slog.New(slog.DiscardHandler))
	e := &endpoint{header: header, tokens: tokens, timeout: timeout, transport: transport}
	e.hosts = hosts{addrs: u.Hosts, answered: make([]atomic.Pointer[time.Time], len(u.Hosts))}
	for _, host := range u.Hosts {
		e.bases = append(e.bases, u.Base(host))
	}
	return e, nil
}

// call decodes the response into result. A nil result expects a response without content.
func (e *endpoint) call(ctx context.Context, r request, result any) error {
	token, err := e.token(ctx)
	if err != nil {
		return err
	}
	exchange := func(ctx context.Context, a *attempt) { a.err = e.callHost(ctx, a, token, r) }
	a := round{&e.hosts, r.method, exchange}.run(ctx)
	if a.err != nil || a.status == http.StatusNoContent && result == nil || json.Unmarshal(a.body, result) == nil {
		return a.err
	}
	return decodeError(a.status, a.body)
}

// upgrade switches a connection to protocol. The connection leaves the pool, and outlasts ctx.
func (e *endpoint) upgrade(
	ctx context.Context, path []string, protocol string,
) (io.ReadWriteCloser, error) {
	token, err := e.token(ctx)
	if err != nil {
		return nil, err
	}
	var chosen *attempt
	decided, decide := context.WithCancel(context.Background())
	defer decide()
	chosen = round{&e.hosts, http.MethodGet, func(ctx context.Context, a *attempt) {
		a.protocol = protocol
		a.err = e.callHost(ctx, a, token, request{method: http.MethodGet, path: path})
		context.AfterFunc(decided, func() {
			if a != chosen && a.socket != nil { // Attempts overlap, so several can succeed.
				a.socket.Close()
			}
		})
	}}.run(ctx)
	if chosen.err == nil && chosen.socket == nil {
		return nil, decodeError(chosen.status, chosen.body)
	}
	return chosen.socket, chosen.err
}

// token returns nil if the client has another login.
func (e *endpoint) token(ctx context.Context) (*link.Token, error) {
	if e.tokens == nil {
		return nil, nil
	}
	return e.tokens.Current(ctx)
}

func (e *endpoint) callHost(ctx context.Context, a *attempt, token *link.Token, r request) error {
	limited, cancel := a.track(ctx, e.timeout)
	defer cancel()
	base := e.bases[a.host]
	encoded, err := e.encode(limited, base, r)
	if err != nil {
		return link.Invalid(err)
	}
	if token != nil {
		encoded.Header.Set("Authorization", "Bearer "+token.Text)
	}
	err = e.exchange(encoded, a)
	if token != nil && a.status == http.StatusUnauthorized {
		e.tokens.Invalidate(token)
	}
	mayHaveEffect := a.isConnected() && r.method != http.MethodGet
	if err != nil {
		if err = link.Disconnected(fmt.Errorf("%s: %w", base, err)); ctx.Err() != nil {
			err = context.Cause(ctx)
		}
	} else if a.status >= 300 {
		err = decodeError(a.status, a.body)
		mayHaveEffect = mayHaveEffect && isGatewayError(err)
	}
	if mayHaveEffect {
		return link.Unknown(err)
	}
	return err
}

func (e *endpoint) encode(
	ctx context.Context, target string, r request,
) (encoded *http.Request, err error) {
	for _, segment := range r.path {
		if err := checkSegment(segment); err != nil {
			return nil, err
		}
		target += "/" + strings.ReplaceAll(url.QueryEscape(segment), "+", "%20")
	}
	var body []byte
	if r.body != nil {
		if body, err = json.Marshal(r.body); err != nil {
			return nil, err
		}
	}
	if encoded, err = http.NewRequestWithContext(ctx, r.method, target, bytes.NewReader(body)); err == nil {
		encoded.Header, encoded.URL.RawQuery = e.header.Clone(), r.query.Encode()
	}
	return encoded, err
}

func checkSegment(segment string) error {
	// Proxies resolve these segments, so that the path would name another object.
	if segment == "" || segment == "." || segment == ".." {
		return fmt.Errorf("a name or ID is %q, which a URL cannot contain", segment)
	}
	return nil
}

// exchange stores the response in a.
func (e *endpoint) exchange(r *http.Request, a *attempt) error {
	if a.protocol != "" {
		r.Header.Set("Connection", "upgrade")
		r.Header.Set("Upgrade", a.protocol)
	}
	response, err := e.transport.RoundTrip(r)
	if err != nil {
		return err
	}
	a.status = response.StatusCode
	if socket, ok := response.Body.(io.ReadWriteCloser); ok && a.protocol != "" {
		a.socket = socket
		return nil
	}
	defer response.Body.Close()
	a.body, err = io.ReadAll(io.LimitReader(response.Body, maxResponse+1))
	if len(a.body) > maxResponse {
		return fmt.Errorf("the response exceeds %d bytes; check the URL", maxResponse)
	}
	return err
}
