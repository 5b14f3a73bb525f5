//! The calls into libgssapi_krb5 and libkrb5 (RFC 2744, gssapi_ext.h, krb5.h), and owners of what they allocate.
//!
//! In every call, a handle is null or was made by the library and is not yet released, and each other pointer refers to a local or a
//! borrow that outlives the call. The `SAFETY` comments name what a call needs beyond that.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::net::IpAddr;
use std::path::Path;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;
use std::time::Duration;

use super::error::{Cause, Error};

type Handle = *mut c_void;

const COMPLETE: u32 = 0;
const CONTINUE_NEEDED: u32 = 1;
const INDEFINITE: u32 = u32::MAX;
const MUTUAL_AND_SEQUENCE: u32 = 2 | 8;
const INTEGRITY: u32 = 32;

#[cfg(not(target_os = "macos"))]
const FILES: &[&str] = &["libgssapi_krb5.so.2"];
/// Apple's own library has no `gss_acquire_cred_from`.
#[cfg(target_os = "macos")]
const FILES: &[&str] = &[
    "/opt/homebrew/opt/krb5/lib/libgssapi_krb5.2.2.dylib",
    "/usr/local/opt/krb5/lib/libgssapi_krb5.2.2.dylib",
    "/opt/local/lib/libgssapi_krb5.2.2.dylib",
];

/// `gss_buffer_desc`
#[repr(C)]
struct Buffer {
    length: usize,
    value: *const u8,
}

impl Buffer {
    fn of(bytes: &[u8]) -> Buffer {
        Buffer { length: bytes.len(), value: bytes.as_ptr() }
    }
}

/// `gss_key_value_set_desc`
#[repr(C)]
struct Store {
    count: u32,
    pairs: *const [*const c_char; 2],
}

macro_rules! functions {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)*) => {
        /// The loaded library.
        pub(crate) struct Api {
            $($name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)*
            mechanism: Constant,
            mechanisms: Constant,
            principal_name_type: Constant,
            _library: libloading::Library,
        }

        /// Looks up the symbols. Those of libkrb5 are found because the GSSAPI library depends on it.
        fn bind(library: libloading::Library) -> Result<Api, libloading::Error> {
            // SAFETY: the types are those of the C headers, each constant is a pointer, and `Api` keeps the library loaded.
            unsafe {
                let constant = |name: &[u8]| library.get::<*const Handle>(name).map(|symbol| Constant(**symbol));
                Ok(Api {
                    $($name: *library.get(stringify!($name).as_bytes())?,)*
                    mechanism: constant(b"gss_mech_krb5")?,
                    mechanisms: constant(b"gss_mech_set_krb5")?,
                    principal_name_type: constant(b"GSS_KRB5_NT_PRINCIPAL_NAME")?,
                    _library: library,
                })
            }
        }
    };
}

functions! {
    gss_import_name(*mut u32, *const Buffer, Handle, *mut Handle) -> u32;
    gss_display_name(*mut u32, Handle, *mut Buffer, *mut Handle) -> u32;
    gss_display_status(*mut u32, u32, c_int, Handle, *mut u32, *mut Buffer) -> u32;
    gss_acquire_cred_from(*mut u32, Handle, u32, Handle, c_int, *const Store, *mut Handle, *mut Handle, *mut u32) -> u32;
    gss_inquire_cred(*mut u32, Handle, *mut Handle, *mut u32, *mut c_int, *mut Handle) -> u32;
    gss_init_sec_context(
        *mut u32, Handle, *mut Handle, Handle, Handle, u32, u32, Handle, *const Buffer, *mut Handle, *mut Buffer, *mut u32, *mut u32
    ) -> u32;
    gss_accept_sec_context(
        *mut u32, *mut Handle, Handle, *const Buffer, Handle, *mut Handle, *mut Handle, *mut Buffer, *mut u32, *mut u32, *mut Handle
    ) -> u32;
    gss_inquire_context(*mut u32, Handle, *mut Handle, *mut Handle, *mut u32, *mut Handle, *mut u32, *mut c_int, *mut c_int) -> u32;
    gss_wrap(*mut u32, Handle, c_int, u32, *const Buffer, *mut c_int, *mut Buffer) -> u32;
    gss_unwrap(*mut u32, Handle, *const Buffer, *mut Buffer, *mut c_int, *mut u32) -> u32;
    gss_release_buffer(*mut u32, *mut Buffer) -> u32;
    gss_release_name(*mut u32, *mut Handle) -> u32;
    gss_release_cred(*mut u32, *mut Handle) -> u32;
    gss_delete_sec_context(*mut u32, *mut Handle, *mut Buffer) -> u32;
    krb5_init_context(*mut Handle) -> i32;
    krb5_free_context(Handle);
    krb5_get_error_message(Handle, i32) -> *const c_char;
    krb5_free_error_message(Handle, *const c_char);
    krb5_get_default_realm(Handle, *mut *mut c_char) -> i32;
    krb5_free_default_realm(Handle, *mut c_char);
    krb5_get_host_realm(Handle, *const c_char, *mut *mut *mut c_char) -> i32;
    krb5_free_host_realm(Handle, *mut *mut c_char) -> i32;
    krb5_kt_default_name(Handle, *mut c_char, c_int) -> i32;
    krb5_cc_resolve(Handle, *const c_char, *mut Handle) -> i32;
    krb5_cc_destroy(Handle, Handle) -> i32;
}

/// An object identifier, or a set of them, in the library's static data.
struct Constant(Handle);

// SAFETY: the data never changes.
unsafe impl Send for Constant {}
// SAFETY: as above.
unsafe impl Sync for Constant {}

/// Loads the library, once per process.
pub(crate) fn load() -> Result<&'static Api, Error> {
    static API: OnceLock<Api> = OnceLock::new();
    let mut why = String::new();
    for file in FILES {
        if let Some(api) = API.get() {
            return Ok(api);
        }
        // SAFETY: the initializers of MIT's libraries have no preconditions.
        match unsafe { libloading::Library::new(*file) }.and_then(bind) {
            Ok(api) => return Ok(API.get_or_init(|| api)),
            // Only the source names the file or the symbol that is missing.
            Err(error) => why = std::error::Error::source(&error).unwrap_or(&error).to_string(),
        }
    }
    let advice = "install MIT Kerberos 1.11 or later: libgssapi-krb5-2 (Debian), krb5-libs (Red Hat) or krb5 (SUSE, Homebrew)";
    Err(Error::new(Cause::LibraryMissing, format!("{why}; {advice}")))
}

/// Names the krb5.conf of this process. GSSAPI takes it from the environment only.
pub(crate) fn set_configuration(path: &Path) {
    // SAFETY: Rust's own readers of the environment take a lock. Those in C do not, but this is the only change that zkctl makes to its
    // environment, and the first one frees nothing: the C library leaves the initial array and its strings in place.
    unsafe { std::env::set_var("KRB5_CONFIG", path) }
}

/// The name of an address, by the system's resolver; `None` if it has none.
pub(crate) fn reverse_lookup(address: IpAddr) -> Result<Option<String>, Error> {
    let (text, mut found) = (c_string(address.to_string().as_bytes())?, null_mut());
    let mut name: [c_char; 1025] = [0; 1025];
    // SAFETY: the list is read only after a success, which gives it a first entry, and before it is freed. `getnameinfo` is told the size
    // of the array and terminates the name. The texts of errors are static.
    unsafe {
        let mut code = libc::getaddrinfo(text.as_ptr(), null(), null(), &mut found);
        if code == 0 {
            let (address, length, size) = ((*found).ai_addr, (*found).ai_addrlen, name.len() as _);
            code =
                libc::getnameinfo(address, length, name.as_mut_ptr(), size, null_mut(), 0, libc::NI_NAMEREQD);
            libc::freeaddrinfo(found);
        }
        match code {
            0 => Ok(Some(copied(name.as_ptr()))),
            libc::EAI_NONAME => Ok(None),
            _ => {
                Err(Error::new(Cause::NameLookup, format!("{address}: {}", copied(libc::gai_strerror(code)))))
            }
        }
    }
}

fn c_string(bytes: &[u8]) -> Result<CString, Error> {
    CString::new(bytes).map_err(|_| Error::new(Cause::Configuration, "a name contains a null character"))
}

/// A buffer that the library fills.
struct Output(&'static Api, Buffer);

impl Output {
    fn new(api: &'static Api) -> Output {
        Output(api, Buffer { length: 0, value: null() })
    }

    fn bytes(&self) -> Vec<u8> {
        if self.1.value.is_null() {
            return Vec::new();
        }
        // SAFETY: the library has allocated this many bytes, and they are not yet released.
        unsafe { std::slice::from_raw_parts(self.1.value, self.1.length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: the buffer is empty or the library's.
        unsafe { (self.0.gss_release_buffer)(&mut 0, &mut self.1) };
    }
}

macro_rules! owner {
    ($(#[$doc:meta])* $name:ident, $release:ident $(, $argument:expr)?) => {
        $(#[$doc])*
        pub(crate) struct $name(&'static Api, Handle);

        // SAFETY: the library ties no handle to a thread. The type is not `Sync`, so one thread uses it at a time.
        unsafe impl Send for $name {}

        impl Drop for $name {
            fn drop(&mut self) {
                // SAFETY: this is the handle's only owner. The function refuses a null handle.
                unsafe { (self.0.$release)(&mut 0, &mut self.1 $(, $argument)?) };
            }
        }
    };
}

owner!(Name, gss_release_name);
owner!(Credential, gss_release_cred);
owner!(
    /// One side's state of an authentication.
    Context,
    gss_delete_sec_context,
    null_mut()
);

#[derive(Clone, Copy)]
pub(crate) enum Usage {
    Initiate = 1,
    Accept = 2,
}

impl Api {
    /// Makes a call that takes the minor status. Returns whether it is complete, as opposed to waiting for another token.
    fn call(&'static self, call: impl FnOnce(&mut u32) -> u32) -> Result<bool, Error> {
        let mut minor = 0;
        let major = call(&mut minor);
        if matches!(major, COMPLETE | CONTINUE_NEEDED) {
            return Ok(major == COMPLETE);
        }
        // The library numbers "no minor status" from 100,000.
        let (status, kind) = if matches!(minor, 0 | 100_000..101_000) { (major, 1) } else { (minor, 2) };
        let mut text = Output::new(self);
        // SAFETY: the mechanism is optional. The text of the failure is kept per thread, so it is fetched at once.
        unsafe { (self.gss_display_status)(&mut 0, status, kind, null_mut(), &mut 0, &mut text.1) };
        Err(Error::of_status(major, minor.cast_signed(), &String::from_utf8_lossy(&text.bytes())))
    }

    /// Parses a principal. Unlike a host-based service name, it is not looked up in DNS.
    pub(crate) fn name(&'static self, principal: &str) -> Result<Name, Error> {
        let text = c_string(principal.as_bytes())?;
        let (text, mut name) = (Buffer::of(text.as_bytes()), Name(self, null_mut()));
        // SAFETY: the library copies the text.
        self.call(|minor| unsafe {
            (self.gss_import_name)(minor, &text, self.principal_name_type.0, &mut name.1)
        })?;
        Ok(name)
    }

    /// Acquires a credential from `store`, which names keytabs and caches. An initiator with a keytab gets its TGT here.
    pub(crate) fn acquire(
        &'static self,
        principal: Option<&str>,
        usage: Usage,
        store: &[(&CStr, &[u8])],
    ) -> Result<Credential, Error> {
        let name = principal.map_or(Ok(Name(self, null_mut())), |principal| self.name(principal))?;
        let values = store.iter().map(|(_, value)| c_string(value)).collect::<Result<Vec<_>, _>>()?;
        let pairs: Vec<_> =
            store.iter().zip(&values).map(|((key, _), value)| [key.as_ptr(), value.as_ptr()]).collect();
        let store = Store { count: pairs.len() as u32, pairs: pairs.as_ptr() };
        let store = if pairs.is_empty() { null() } else { &raw const store };
        let (mut made, set, usage) = (Credential(self, null_mut()), self.mechanisms.0, usage as c_int);
        // SAFETY: `count` pairs of terminated strings live until the call returns, and the library keeps none.
        self.call(|minor| unsafe {
            (self.gss_acquire_cred_from)(
                minor,
                name.1,
                INDEFINITE,
                set,
                usage,
                store,
                &mut made.1,
                null_mut(),
                &mut 0,
            )
        })?;
        Ok(made)
    }
}

impl Name {
    fn text(&self) -> Result<String, Error> {
        let mut text = Output::new(self.0);
        // SAFETY: the name's type is an optional output.
        self.0.call(|minor| unsafe { (self.0.gss_display_name)(minor, self.1, &mut text.1, null_mut()) })?;
        // A lossy conversion would give two principals one identity.
        String::from_utf8(text.bytes())
            .map_err(|_| Error::new(Cause::Other, "the name of the principal is not UTF-8"))
    }
}

impl Credential {
    /// The principal, and how long its TGT is valid.
    pub(crate) fn inquire(&self) -> Result<(String, Duration), Error> {
        let (mut name, mut seconds) = (Name(self.0, null_mut()), 0);
        // SAFETY: the null outputs are optional.
        self.0.call(|minor| unsafe {
            (self.0.gss_inquire_cred)(minor, self.1, &mut name.1, &mut seconds, null_mut(), null_mut())
        })?;
        Ok((name.text()?, Duration::from_secs(seconds.into())))
    }
}

impl Context {
    pub(crate) fn new(api: &'static Api) -> Context {
        Context(api, null_mut())
    }

    /// A step of the initiator. Returns whether the context is established, the token to send, and how long the ticket is valid.
    pub(crate) fn initiate(
        &mut self,
        credential: &Credential,
        target: &Name,
        is_mutual: bool,
        token: &[u8],
    ) -> Result<(bool, Vec<u8>, Duration), Error> {
        let (api, none, mut seconds) = (self.0, null_mut(), 0);
        let flags = INTEGRITY | if is_mutual { MUTUAL_AND_SEQUENCE } else { 0 };
        let (input, mut output) = (Buffer::of(token), Output::new(api));
        // SAFETY: the channel bindings and the null outputs are optional. The library only reads the input.
        let is_complete = api.call(|minor| unsafe {
            (api.gss_init_sec_context)(
                minor,
                credential.1,
                &mut self.1,
                target.1,
                api.mechanism.0,
                flags,
                0,
                none,
                &input,
                null_mut(),
                &mut output.1,
                &mut 0,
                &mut seconds,
            )
        })?;
        Ok((is_complete, output.bytes(), Duration::from_secs(seconds.into())))
    }

    /// A step of the acceptor. Returns whether the context is established, and the token to send.
    pub(crate) fn accept(&mut self, credential: &Credential, token: &[u8]) -> Result<(bool, Vec<u8>), Error> {
        let (api, none) = (self.0, null_mut());
        let (input, mut output) = (Buffer::of(token), Output::new(api));
        // SAFETY: the channel bindings and the null outputs are optional. The library only reads the input.
        let is_complete = api.call(|minor| unsafe {
            (api.gss_accept_sec_context)(
                minor,
                &mut self.1,
                credential.1,
                &input,
                null_mut(),
                none,
                none,
                &mut output.1,
                &mut 0,
                &mut 0,
                none,
            )
        })?;
        Ok((is_complete, output.bytes()))
    }

    /// The client's and the server's principal, once the context is established.
    pub(crate) fn principals(&self) -> Result<(String, String), Error> {
        let (mut client, mut server) = (Name(self.0, null_mut()), Name(self.0, null_mut()));
        // SAFETY: the null output is optional.
        self.0.call(|minor| unsafe {
            (self.0.gss_inquire_context)(
                minor,
                self.1,
                &mut client.1,
                &mut server.1,
                &mut 0,
                null_mut(),
                &mut 0,
                &mut 0,
                &mut 0,
            )
        })?;
        Ok((client.text()?, server.text()?))
    }

    /// Signs a message without encrypting it.
    pub(crate) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let (api, input, mut output) = (self.0, Buffer::of(message), Output::new(self.0));
        // SAFETY: the library only reads the input.
        api.call(|minor| unsafe { (api.gss_wrap)(minor, self.1, 0, 0, &input, &mut 0, &mut output.1) })?;
        Ok(output.bytes())
    }

    /// Verifies a token of the other side, and returns its message.
    pub(crate) fn verify(&mut self, token: &[u8]) -> Result<Vec<u8>, Error> {
        let mut copy = token.to_vec();
        let input = Buffer { length: copy.len(), value: copy.as_mut_ptr() };
        let mut output = Output::new(self.0);
        // SAFETY: the library rotates and rearranges the token in place, so it gets a copy.
        self.0.call(|minor| unsafe {
            (self.0.gss_unwrap)(minor, self.1, &input, &mut output.1, &mut 0, &mut 0)
        })?;
        Ok(output.bytes())
    }
}

/// A context of libkrb5, which holds the parsed krb5.conf.
pub(crate) struct Krb5(&'static Api, Handle);

/// Copies a string.
///
/// # Safety
/// `text` is null or terminated.
unsafe fn copied(text: *const c_char) -> String {
    if text.is_null() {
        return String::new();
    }
    // SAFETY: the caller's promise.
    unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned()
}

impl Krb5 {
    pub(crate) fn new(api: &'static Api) -> Result<Krb5, Error> {
        let mut made = Krb5(api, null_mut());
        // SAFETY: the handle stays null after a failure.
        let code = unsafe { (api.krb5_init_context)(&mut made.1) };
        made.check(code).map_err(|error| {
            let file = std::env::var_os("KRB5_CONFIG").unwrap_or_else(|| "/etc/krb5.conf".into());
            Error::new(Cause::Configuration, format!("{}: {}", file.display(), error.detail))
        })?;
        Ok(made)
    }

    fn check(&self, code: i32) -> Result<(), Error> {
        if code == 0 {
            return Ok(());
        }
        // SAFETY: both functions take a null context. The text is copied before it is freed.
        unsafe {
            let text = (self.0.krb5_get_error_message)(self.1, code);
            let error = Error::of_status(0, code, &copied(text));
            (self.0.krb5_free_error_message)(self.1, text);
            Err(error)
        }
    }

    pub(crate) fn default_realm(&self) -> Result<String, Error> {
        let mut realm = null_mut();
        // SAFETY: the text is read only after a success, and copied before it is freed.
        unsafe {
            self.check((self.0.krb5_get_default_realm)(self.1, &mut realm))?;
            let copy = copied(realm);
            (self.0.krb5_free_default_realm)(self.1, realm);
            Ok(copy)
        }
    }

    /// The realm that `[domain_realm]` gives a host; empty if none.
    pub(crate) fn host_realm(&self, host: &str) -> Result<String, Error> {
        let (host, mut realms) = (c_string(host.as_bytes())?, null_mut());
        // SAFETY: after a success the list has a first entry, which is copied before the list is freed.
        unsafe {
            self.check((self.0.krb5_get_host_realm)(self.1, host.as_ptr(), &mut realms))?;
            let copy = copied(*realms);
            (self.0.krb5_free_host_realm)(self.1, realms);
            Ok(copy)
        }
    }

    /// The name of the default keytab, such as `FILE:/etc/krb5.keytab`.
    pub(crate) fn default_keytab(&self) -> Result<Vec<u8>, Error> {
        let mut name = [0u8; 4096];
        // SAFETY: the library is told the size of the array.
        self.check(unsafe {
            (self.0.krb5_kt_default_name)(self.1, name.as_mut_ptr().cast(), name.len() as c_int)
        })?;
        Ok(name.into_iter().take_while(|byte| *byte != 0).collect())
    }

    pub(crate) fn destroy_cache(&self, name: &str) -> Result<(), Error> {
        let (name, mut cache) = (c_string(name.as_bytes())?, null_mut());
        // SAFETY: the handle is used only after a success, and destroying the cache releases it.
        unsafe {
            self.check((self.0.krb5_cc_resolve)(self.1, name.as_ptr(), &mut cache))?;
            self.check((self.0.krb5_cc_destroy)(self.1, cache))
        }
    }
}

impl Drop for Krb5 {
    fn drop(&mut self) {
        if !self.1.is_null() {
            // SAFETY: this is the context's only owner.
            unsafe { (self.0.krb5_free_context)(self.1) }
        }
    }
}
