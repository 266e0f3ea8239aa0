//! Splits a RESP2 or RESP3 stream into requests and replies, and parses the parts that faults depend on.
//!
//! This module knows nothing about connections or faults. Data that isn't RESP is forwarded as a single frame, so that
//! the server reports the error.

/// Takes the complete requests from a stream, leaving the start of the next one.
pub(super) fn take_requests(stream: &mut Vec<u8>) -> Vec<Vec<u8>> {
    take_frames(stream, request_length)
}

/// Takes complete replies and push messages from a stream.
pub(super) fn take_replies(stream: &mut Vec<u8>) -> Vec<Vec<u8>> {
    take_frames(stream, reply_length)
}

/// Why there is no complete frame.
enum FrameError {
    /// More bytes are needed.
    Incomplete,
    /// The data isn't RESP.
    Invalid,
}

fn take_frames(stream: &mut Vec<u8>, frame_length: fn(&[u8]) -> Result<usize, FrameError>) -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    let mut at = 0;
    while at < stream.len() {
        let length = match frame_length(&stream[at..]) {
            Ok(length) => length,
            Err(FrameError::Incomplete) => break,
            Err(FrameError::Invalid) => stream.len() - at,
        };
        frames.push(stream[at..at + length].to_vec());
        at += length;
    }
    stream.drain(..at);
    frames
}

/// Returns the words of a request, which is an array of bulk strings or an inline command.
pub(super) fn parse_words(request: &[u8]) -> Vec<&[u8]> {
    if request.first() != Some(&b'*') {
        return request
            .split(u8::is_ascii_whitespace)
            .filter(|word| !word.is_empty())
            .collect();
    }

    let mut cursor = Cursor { bytes: request, at: 0 };
    let Ok((_, count)) = cursor.read_header() else {
        return Vec::new();
    };
    (0..count).map_while(|_| cursor.read_bulk()).collect()
}

/// Returns whether a frame from the server is a RESP3 push message.
pub(super) fn is_push(reply: &[u8]) -> bool {
    reply.first() == Some(&b'>')
}

/// Returns the first element of a push message or array, which identifies the kind of message.
pub(super) fn message_kind(reply: &[u8]) -> Option<&[u8]> {
    let mut cursor = Cursor { bytes: reply, at: 0 };
    match cursor.read_header() {
        Ok((b'*' | b'>', 1..)) => cursor.read_bulk(),
        _ => None,
    }
}

fn request_length(bytes: &[u8]) -> Result<usize, FrameError> {
    let mut cursor = Cursor { bytes, at: 0 };
    if bytes.first() != Some(&b'*') {
        cursor.read_line()?;
        return Ok(cursor.at);
    }

    let (_, count) = cursor.read_header()?;
    for _ in 0..count {
        let (b'$', length @ 0..) = cursor.read_header()? else {
            return Err(FrameError::Invalid);
        };
        cursor.read_content(length)?;
    }
    Ok(cursor.at)
}

fn reply_length(bytes: &[u8]) -> Result<usize, FrameError> {
    let mut cursor = Cursor { bytes, at: 0 };
    let mut values = 1;
    while values > 0 {
        values -= 1;
        match cursor.bytes.get(cursor.at) {
            Some(b'+' | b'-' | b':' | b'_' | b'#' | b',' | b'(') => drop(cursor.read_line()?),
            Some(b'$' | b'!' | b'=') => {
                if let (_, length @ 0..) = cursor.read_header()? {
                    cursor.read_content(length)?;
                }
            }
            Some(b'*' | b'~' | b'>') => values += cursor.read_header()?.1.max(0),
            Some(b'%') => values += 2 * cursor.read_header()?.1.max(0),
            // Attributes precede a value and do not count as one.
            Some(b'|') => values += 2 * cursor.read_header()?.1.max(0) + 1,
            Some(_) => return Err(FrameError::Invalid),
            None => return Err(FrameError::Incomplete),
        }
    }
    Ok(cursor.at)
}

struct Cursor<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Cursor<'a> {
    /// Returns the rest of the line, without the line ending.
    fn read_line(&mut self) -> Result<&'a [u8], FrameError> {
        let rest = &self.bytes[self.at..];
        let end = rest
            .iter()
            .position(|byte| *byte == b'\n')
            .ok_or(FrameError::Incomplete)?;
        self.at += end + 1;
        Ok(rest[..end].trim_ascii_end())
    }

    /// Reads a line with a type and a number, where -1 means no value.
    fn read_header(&mut self) -> Result<(u8, i64), FrameError> {
        let line = self.read_line()?;
        let (kind, number) = line.split_first().ok_or(FrameError::Invalid)?;
        let number = std::str::from_utf8(number).ok().and_then(|number| number.parse().ok());
        // No server accepts a larger frame, and the limit keeps sums of these numbers from overflowing.
        let number = number
            .filter(|number| (-1..=1 << 30).contains(number))
            .ok_or(FrameError::Invalid)?;
        Ok((*kind, number))
    }

    /// Reads a bulk string's bytes and its line ending.
    fn read_content(&mut self, length: i64) -> Result<&'a [u8], FrameError> {
        let length = usize::try_from(length).map_err(|_| FrameError::Invalid)?;
        let content = self
            .bytes
            .get(self.at..self.at + length + 2)
            .ok_or(FrameError::Incomplete)?;
        self.at += length + 2;
        Ok(&content[..length])
    }

    fn read_bulk(&mut self) -> Option<&'a [u8]> {
        match self.read_header() {
            Ok((b'$', length)) => self.read_content(length).ok(),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Splits a stream both all at once and byte by byte, and checks that the results match.
    fn split_both_ways(stream: &[u8], take: fn(&mut Vec<u8>) -> Vec<Vec<u8>>) -> (Vec<Vec<u8>>, Vec<u8>) {
        let mut at_once = stream.to_vec();
        let frames = take(&mut at_once);

        let mut buffer = Vec::new();
        let mut one_by_one = Vec::new();
        for byte in stream {
            buffer.push(*byte);
            one_by_one.extend(take(&mut buffer));
        }

        assert_eq!(
            (&one_by_one, &buffer),
            (&frames, &at_once),
            "in {:?}",
            String::from_utf8_lossy(stream)
        );
        (frames, at_once)
    }

    #[test]
    fn requests_are_split_at_arrays_and_lines() {
        let first = b"*2\r\n$3\r\nGET\r\n$4\r\n\r\n*1\r\n".to_vec();
        let stream = [&first[..], b"PING\r\n", b"*0\r\n", b"*1\r\n$4\r\nPI"].concat();
        let (frames, rest) = split_both_ways(&stream, take_requests);
        assert_eq!(frames, [first, b"PING\r\n".to_vec(), b"*0\r\n".to_vec()]);
        assert_eq!(rest, b"*1\r\n$4\r\nPI");
    }

    #[test]
    fn every_reply_type_is_framed() {
        let whole: [&[u8]; 17] = [
            b"+OK\r\n",
            b"-ERR no\r\n",
            b":-1\r\n",
            b"$-1\r\n",
            b"$6\r\n\r\n+a\r\n\r\n",
            b"*-1\r\n",
            b"*0\r\n",
            b"*2\r\n*2\r\n:1\r\n$1\r\na\r\n+b\r\n",
            b"%2\r\n+a\r\n:1\r\n+b\r\n*1\r\n:2\r\n",
            b"~1\r\n+a\r\n",
            b">2\r\n$7\r\nmessage\r\n$1\r\na\r\n",
            b"|1\r\n+ttl\r\n:3\r\n$1\r\nx\r\n",
            b"_\r\n",
            b"#t\r\n",
            b",1.5\r\n",
            b"(12345678901234567890\r\n",
            b"=5\r\ntxt:a\r\n",
        ];
        let (frames, rest) = split_both_ways(&whole.concat(), take_replies);
        assert_eq!(frames, whole);
        assert!(rest.is_empty());
        let (frames, rest) = split_both_ways(b"*2\r\n:1\r\n", take_replies);
        assert_eq!(
            (frames.len(), rest.len()),
            (0, 8),
            "an array without its second element is incomplete"
        );
    }

    #[test]
    fn non_resp_data_passes_through() {
        assert_eq!(take_requests(&mut b"*1\r\n+PING\r\n".to_vec()), [b"*1\r\n+PING\r\n"]);
        assert_eq!(
            take_replies(&mut b"+OK\r\n<html>".to_vec()),
            [&b"+OK\r\n"[..], b"<html>"]
        );
        assert_eq!(take_replies(&mut b"*99999999999999999999\r\n".to_vec()).len(), 1);
    }

    #[test]
    fn words_and_kinds_are_parsed() {
        assert_eq!(parse_words(b"*2\r\n$3\r\nGET\r\n$3\r\na b\r\n"), [&b"GET"[..], b"a b"]);
        assert_eq!(parse_words(b"get  a\r\n"), [&b"get"[..], b"a"]);
        assert_eq!(
            message_kind(b">2\r\n$7\r\nmessage\r\n$1\r\na\r\n"),
            Some(&b"message"[..])
        );
        assert_eq!(message_kind(b"*1\r\n:1\r\n"), None);
        assert_eq!(message_kind(b"+message\r\n"), None);
        assert!(is_push(b">1\r\n+a\r\n") && !is_push(b"*1\r\n+a\r\n"));
    }
}
