package firemq

import (
	"bufio"
	"context"
	"encoding/binary"
	"net"
	"net/http"

	"github.com/coder/websocket"

	"tanda.invalid/tanda/internal/link"
)

// transport carries frames over a socket.
type transport interface {
	// read returns one frame without its length prefix.
	read(limit int) ([]byte, error)
	// write sends frames that have their length prefixes.
	write(frames []byte) error
	close()
}

type streamTransport struct {
	socket *link.Socket
	reader *bufio.Reader
}

func openStream(socket *link.Socket) (transport, error) {
	t := streamTransport{socket, bufio.NewReaderSize(socket, 64<<10)}
	return t, t.write([]byte("FMQ1"))
}

func (t streamTransport) read(limit int) ([]byte, error) { return link.ReadFrame(t.reader, limit) }

func (t streamTransport) write(frames []byte) error {
	_, err := t.socket.Write(frames)
	return err
}

func (t streamTransport) close() { t.socket.Close() }

type webTransport struct {
	socket *link.Socket
	conn   *websocket.Conn
}

func openWebSocket(ctx context.Context, socket *link.Socket, url string) (transport, error) {
	client := &http.Client{
		Transport: &http.Transport{
			DialContext:            func(context.Context, string, string) (net.Conn, error) { return socket, nil },
			MaxResponseHeaderBytes: 64 << 10,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	defer client.CloseIdleConnections()
	conn, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{
		HTTPClient:   client,
		Subprotocols: []string{"firemq.v1"},
	})
	if err != nil {
		return nil, err
	}
	return webTransport{socket, conn}, nil
}

func (t webTransport) read(limit int) ([]byte, error) {
	t.conn.SetReadLimit(int64(limit))
	_, frame, err := t.conn.Read(context.Background())
	return frame, err
}

func (t webTransport) write(frames []byte) error {
	for len(frames) > 0 {
		end := 4 + binary.BigEndian.Uint32(frames)
		if err := t.conn.Write(context.Background(), websocket.MessageBinary, frames[4:end]); err != nil {
			return err
		}
		frames = frames[end:]
	}
	return nil
}

func (t webTransport) close() {
	t.socket.Close()
	t.conn.CloseNow()
}
